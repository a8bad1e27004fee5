import type { HostEngine } from '../../worker/engine/interface.js'
import { clusterError, SwarmError } from '../../model/errors.js'
import { EngineError } from '../http/engine.js'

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
 * Whether `driver` is a plugin of the engine with which each node can make a network of the swarm by itself.
 * @throws {EngineError} when the engine does not have it, or has disabled it. @throws {SwarmError} InvalidArgument for a
 *   legacy plugin; Unimplemented for one whose networks span hosts.
 * Behaviour: dockerd 28.5 in swarm mode.
 */
export async function isNetworkPlugin(engine: HostEngine, driver: string): Promise<boolean> {
  if (builtInDrivers.has(driver) || engine.kind !== 'docker') return false
  // Engines only tell the scope of a driver when they refuse a network. They always refuse this one, since it names a
  // configuration that does not exist.
  const body = { Name: 'skep-probe', Driver: driver, Scope: 'local', ConfigFrom: { Network: 'skep-none' } }
  const refusal = new EngineError(await engine.call({ method: 'POST', path: '/networks/create', body }))
  const spansHosts = refusal.message.startsWith('cannot downgrade network scope')
  if (!spansHosts && !refusal.message.startsWith('configuration network')) throw refusal
  const { status } = await engine.call({ method: 'GET', path: `/plugins/${encodeURIComponent(driver)}/json` })
  if (status === 404) {
    const text = `legacy plugin ${driver} of type NetworkDriver is not supported in swarm mode`
    throw clusterError('InvalidArgument', text)
  }
  if (spansHosts) {
    // All engines would give the same addresses.
    const text = `networks of plugin ${JSON.stringify(driver)} span hosts, which Skep only supports with the overlay driver`
    throw new SwarmError('Unimplemented', text)
  }
  return true
}
