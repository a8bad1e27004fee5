import { Type } from 'typebox'
import type { DaemonClient } from '../../client/daemon-client.js'
import { errorText, hasCode } from '../../model/errors.js'
import { Shape } from '../../model/validation/shape.js'
import { call } from '../../routes/call.js'
import { pollUntilReady, type NodeInventory } from './swarm.js'

const joinShape = new Shape(
  Type.Object({
    Swarm: Type.Object({
      LocalNodeState: Type.String(),
      NodeID: Type.String(),
      Error: Type.String(),
    }),
  }),
)

/**
 * Joins a host to the swarm as a worker. The join request times out after a few seconds while the join itself
 * continues, so for a slow host this function keeps polling.
 * @param others the swarm's nodes so far.
 * @throws {Error} if the join fails. The host has then stopped trying, so that it cannot join when nobody expects it.
 */
export async function joinSwarm(
  manager: DaemonClient,
  host: DaemonClient,
  addresses: { readonly ListenAddr: string; readonly AdvertiseAddr: string },
  others: readonly Pick<NodeInventory, 'id' | 'role' | 'managerAddr'>[],
): Promise<void> {
  const { JoinTokens } = await call(manager, 'GET /swarm')
  const managerAddr = others.find(({ role }) => role === 'leader')?.managerAddr ?? ''
  const readJoin = async () => (await host.read(joinShape, 'GET', '/info')).Swarm
  const listNewIds = async () => {
    const nodes = await call(manager, 'GET /nodes')
    return nodes.map(({ ID }) => ID).filter((id) => !others.some((other) => other.id === id))
  }
  const failure = (cause: unknown) =>
    new Error(`cannot join at ${managerAddr}: ${errorText(cause)}`, { cause })
  try {
    const json = { ...addresses, RemoteAddrs: [managerAddr], JoinToken: JoinTokens.Worker }
    await call(host, 'POST /swarm/join', { json })
    return
  } catch (cause) {
    if (!hasCode(cause, 'Unavailable')) throw failure(cause)
    const { LocalNodeState, NodeID } = await readJoin()
    const admitted = await listNewIds()
    if (LocalNodeState !== 'pending' && !admitted.includes(NodeID)) throw failure(cause)
    if (admitted.length === 0) {
      await call(host, 'POST /swarm/leave')
      const remedy = `Open that port for ${addresses.AdvertiseAddr}, and run this command again`
      throw new Error(`${managerAddr} does not respond. ${remedy}`, { cause })
    }
  }

  // The manager has admitted the host, which is only slow.
  try {
    await pollUntilReady(async () => {
      const { LocalNodeState, Error: reason } = await readJoin()
      return LocalNodeState === 'pending' ? reason || 'the node has not connected' : undefined
    })
    const { LocalNodeState, Error: reason } = await readJoin()
    if (LocalNodeState !== 'active') throw new Error(reason)
  } catch (cause) {
    const { NodeID: id } = await readJoin()
    await call(host, 'POST /swarm/leave')
    // A hostile host could claim the ID of any node, so remove only a new one.
    const newIds = await listNewIds()
    if (newIds.includes(id)) await call(manager, 'DELETE /nodes/{id}', { id })
    throw failure(cause)
  }
}
