import { SwarmError } from '../model/errors.js'
import type { NetworkSpec } from '../model/spec/index.js'
import type { View } from '../store/store.js'
import type { RouteContext } from './context.js'
import { takenNames } from './networks/create.js'
import { localNetworks } from './local-networks.js'
import { isNetworkPlugin } from './networks/plugins.js'

/**
 * Checks that this manager's engine allows a stack's new networks to be created, as `docker network create` does.
 * @returns the names of the network drivers that are provided by plugins.
 * @throws {SwarmError} AlreadyExists if the engine has a network of the same name, or any error from `isNetworkPlugin`.
 */
export async function checkNewNetworks(
  { env, backend: { engine } }: RouteContext,
  view: View,
  networks: readonly NetworkSpec[],
): Promise<readonly string[]> {
  const fresh = networks.filter(({ Name = '' }) => view.networks.by('name', Name.toLowerCase()).length === 0)
  if (fresh.length === 0) return []
  const taken = takenNames(await localNetworks(env, engine), view).engine
  const plugins = []
  for (const { Name: name = '', Driver: driver = '' } of fresh) {
    if (taken.includes(name)) {
      throw new SwarmError(
        'AlreadyExists',
        `network with name ${name} already exists on this host: remove it with 'docker compose down' or 'docker network rm ${name}', or choose another name`,
      )
    }
    if (await isNetworkPlugin(engine, driver)) plugins.push(driver)
  }
  return plugins
}
