import type { FastifyInstance, FastifyReply } from 'fastify'
import { toDaemonError } from '../../client/client.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { clusterError, SwarmError } from '../../model/errors.js'
import { predefinedNetworks } from '../../model/validation/names.js'
import type { NetworkSpec } from '../../model/spec/index.js'
import type { View } from '../../store/store.js'
import type { HostEngine } from '../../worker/engine/interface.js'
import type { SwarmBackend } from '../backend.js'
import type { RouteContext } from '../context.js'
import { gateNetworkSpec } from '../decode/gates.js'
import { sendJson } from '../http/response.js'
import { relay } from '../http/engine.js'
import { networkOperations } from '../schema/networks.js'
import { readViewIfManager } from '../access/request-access.js'
import type { FoundNetwork, LocalNetwork } from '../find-network.js'
import { listLocalNetworks } from '../local-networks.js'
import { reachWarning } from './reach.js'
import { serve } from '../serve.js'

const notManagerText = 'This node is not a swarm manager.'

/** Handles `docker network create`. The driver and scope decide between a cluster and a local network. */
export function registerCreateRoute(
  app: FastifyInstance,
  { env, backend: { engine, swarm } }: RouteContext,
): void {
  const creations = new SerialQueue()

  serve(app, networkOperations.create, async ({ access, body, rawBody, apiVersion }, reply) => {
    const spec = gateNetworkSpec(body, apiVersion)
    // The request of a user with the role `deploy` never reaches the engine. `control` checks first whether the user
    // may use the name, so that the user cannot probe which names are taken.
    if (access.restriction !== undefined) {
      const { control } = await access.manager()
      const { id } = await control.createNetwork({ spec })
      return sendJson(reply, { Id: id, Warning: '' })
    }
    const view = await readViewIfManager(access)
    const taken = listTakenNames(await listLocalNetworks(env, engine), view)
    checkNameIsFree(taken.swarm, spec.Name)
    if (!belongsToSwarm(spec)) return createLocally(reply, rawBody, spec.Driver)
    checkMayCreate(swarm, spec)
    checkNameIsFree(taken.engine, spec.Name)
    const manager = await access.manager()
    const isPlugin = await isNetworkPlugin(engine, spec.Driver ?? '')
    const { id } = await manager.control.createNetwork({ spec, isPlugin })
    const warning = spec.Driver === 'overlay' ? reachWarning(manager.view) : undefined
    return sendJson(reply, { Id: id, Warning: warning ?? '' })
  })

  /** Creates a network on the engine. Sets `CheckDuplicate`, because older engines otherwise allow duplicate names. */
  function createLocally(
    reply: FastifyReply,
    rawBody: Buffer | undefined,
    driver = '',
  ): Promise<FastifyReply> {
    const sent = Object.entries(JSON.parse(rawBody?.toString() || '{}') as object)
    const others = sent.filter(([name]) => name.toLowerCase() !== 'checkduplicate')
    const body = { ...Object.fromEntries(others), CheckDuplicate: true }
    // Create one network at a time: the engine's name check is not atomic, so concurrent requests could both pass it.
    return creations.run(async () => {
      const response = await engine.call({ method: 'POST', path: '/networks/create', body })
      // Docker 20.10 rejects a multi-host network plugin with "not a swarm manager", which is misleading on a node that
      // is in a swarm. In that case `isNetworkPlugin` throws a more accurate error.
      if (swarm.status().state !== 'inactive' && response.body.includes(notManagerText))
        await isNetworkPlugin(engine, driver)
      return relay(reply, response)
    })
  }
}

function belongsToSwarm({ Driver: driver, Scope: scope }: NetworkSpec): boolean {
  return driver === 'overlay' || scope === 'swarm'
}

/** Returns the network names in use in the swarm and on the engine. A worker knows only its engine's networks. */
export function listTakenNames(
  local: readonly LocalNetwork[],
  view: View | undefined,
): Readonly<Record<FoundNetwork['owner'], readonly string[]>> {
  const listNames = (isOfSwarm: boolean) =>
    local
      .filter(({ network }) => (network.Scope === 'swarm') === isOfSwarm)
      .map(({ network }) => network.Name)
  const shared = view?.networks.list().map(({ spec }) => spec.Name) ?? listNames(true)
  return { swarm: shared, engine: listNames(false) }
}

/** Rejects a name in use. Host and cluster networks never share a name. @throws {SwarmError} AlreadyExists. */
function checkNameIsFree(taken: readonly string[], name = ''): void {
  if (name !== '' && taken.includes(name)) {
    throw new SwarmError('AlreadyExists', `network with name ${name} already exists`)
  }
}

/** @throws {SwarmError} PermissionDenied if the name is predefined, or this node is a worker or not in a swarm. */
function checkMayCreate(swarm: SwarmBackend, { Name: name = '', Driver: driver }: NetworkSpec): void {
  const { state, controlAvailable } = swarm.status()
  if (predefinedNetworks.has(name)) {
    throw new SwarmError('PermissionDenied', `${name} is a pre-defined network and cannot be created`)
  }
  if (state === 'inactive') {
    throw new SwarmError(
      'PermissionDenied',
      driver === 'overlay'
        ? `${notManagerText} Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.`
        : 'cannot create a swarm scoped network when swarm is not active',
    )
  }
  if (state === 'active' && !controlAvailable) {
    throw new SwarmError(
      'PermissionDenied',
      'Cannot create a multi-host network from a worker node. Please create the network from a manager node.',
    )
  }
}

const builtInDrivers: ReadonlySet<string> = new Set([
  '',
  'overlay',
  'bridge',
  'host',
  'null',
  'macvlan',
  'ipvlan',
])

/**
 * True if `driver` is a local-scope network plugin. With such a plugin, each node creates its own independent instance
 * of a swarm network.
 * Behaviour: dockerd 28.5 in swarm mode.
 * @throws {DaemonError} if the plugin is missing or disabled.
 * @throws {SwarmError} InvalidArgument for a legacy plugin; Unimplemented for a multi-host plugin.
 */
export async function isNetworkPlugin(engine: HostEngine, driver: string): Promise<boolean> {
  if (builtInDrivers.has(driver) || engine.kind !== 'docker') return false
  // The engine reveals a driver's scope only in error messages, so send a request that is sure to fail (its
  // `ConfigFrom` network does not exist) and inspect the error.
  const body = { Name: 'skep-probe', Driver: driver, Scope: 'local', ConfigFrom: { Network: 'skep-none' } }
  const refused = toDaemonError(await engine.call({ method: 'POST', path: '/networks/create', body }))
  const spansHosts = refused.message.startsWith('cannot downgrade network scope')
  if (!spansHosts && !refused.message.startsWith('configuration network')) throw refused
  const { status } = await engine.call({ method: 'GET', path: `/plugins/${encodeURIComponent(driver)}/json` })
  if (status === 404) {
    const text = `legacy plugin ${driver} of type NetworkDriver is not supported in swarm mode`
    throw clusterError('InvalidArgument', text)
  }
  if (spansHosts) {
    // Multi-host plugins are rejected, because uncoordinated engines would all assign the same addresses.
    const text = `networks of plugin ${JSON.stringify(driver)} span hosts, which Skep only supports with the overlay driver`
    throw new SwarmError('Unimplemented', text)
  }
  return true
}
