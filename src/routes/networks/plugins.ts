import { refusal } from '../../client/client.js'
import type { HostEngine } from '../../worker/engine/interface.js'
import { clusterError, SwarmError } from '../../model/errors.js'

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
  const refused = refusal(await engine.call({ method: 'POST', path: '/networks/create', body }))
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
