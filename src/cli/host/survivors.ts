// Finds the hosts of a lost swarm that still run. It asks over SSH, because a firewall may hide them from a new host.
import { isDeepStrictEqual } from 'node:util'
import { Type } from 'typebox'
import { readContextHosts } from '../../client/contexts.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import { errorText } from '../../model/errors.js'
import { Shape } from '../../model/validation/shape.js'
import { ask } from '../ask.js'
import { isDestination, sshHost } from './ssh-host.js'
import type { NodeInventory } from './swarm.js'

type KnownNode = Pick<NodeInventory, 'id' | 'destination'>

const timeoutMs = 60_000
/** The errors of OpenSSH if nothing answers at an address, or another machine does. */
const hostIsGone =
  /connect to host .*: (\w+ timed out|No route to host|Host is down)|REMOTE HOST IDENTIFICATION HAS CHANGED/
const identityShape = new Shape(
  Type.Object({
    ID: Type.Optional(Type.String()),
    Swarm: Type.Object({ NodeID: Type.String(), NodeAddr: Type.String() }),
  }),
)

/** Identifies a daemon by its engine and address too, because a restored manager has the old one's node ID. */
async function fetchIdentity(api: DaemonClient) {
  const { ID, Swarm } = await api.read(identityShape, 'GET', '/info', {
    signal: AbortSignal.timeout(timeoutMs),
  })
  return { engineId: ID, nodeId: Swarm.NodeID, ip: Swarm.NodeAddr }
}

/**
 * Returns the destinations that still answer as these nodes.
 * @param restored the new manager, to which an old destination may lead by now. Without it, this is only an early
 *   check, which skips the hosts that give no clear answer.
 * @throws {Error} if a host gives no clear answer, and the user does not say that it is gone.
 */
export async function survivorsAmong(
  nodes: readonly KnownNode[],
  restored?: DaemonClient,
): Promise<readonly string[]> {
  const own = restored && (await fetchIdentity(restored))
  const doubts = new Map<string, string>()
  const found = await Promise.all(
    nodes
      .filter(({ destination }) => isDestination(destination))
      .map(({ id, destination }) =>
        fetchIdentity(sshHost(destination).api).then(
          (identity) => (identity.nodeId === id && !isDeepStrictEqual(identity, own) ? [destination] : []),
          (error: unknown) => {
            // A node without a stored destination has that of its present address.
            const mayBeOld = own !== undefined && destination !== `root@${own.ip}`
            if (mayBeOld && !hostIsGone.test(errorText(error))) doubts.set(destination, errorText(error))
            return []
          },
        ),
      ),
  )
  for (const [destination, error] of doubts) await mustBeGone(destination, error)
  return found.flat()
}

/** A refused login may come from the old host, or from a stranger who has got its address. `--yes` cannot know which. */
async function mustBeGone(destination: string, error: string): Promise<void> {
  console.error(`! cannot tell whether the old swarm still runs on ${destination}: ${error}`)
  const remedy = `shut ${destination} down, or see "If an old host still runs" in docs/backups.md`
  if (!/^y(es)?$/i.test(await ask('Is that old server gone for good? [y/N] ', remedy)))
    throw new Error(`no data was restored: ${remedy}`)
}

export function managersOfContext(name: string): readonly KnownNode[] {
  const { managers = [] } = readContextHosts(name, process.env).swarm ?? {}
  return managers.map(({ nodeId, url }) => ({ id: nodeId, destination: url.split('/')[2] ?? '' }))
}
