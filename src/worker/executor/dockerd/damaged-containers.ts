import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import type { EngineApi } from '../../engine/api.js'

/**
 * Removes the containers with `label` that a power loss has damaged. Podman 4.3 does not flush a new container's layer,
 * and then fails every list that would include the container. Only that error names it.
 * @throws {SwarmError} the engine's other errors.
 */
export async function removeDamagedContainers(env: Env, api: EngineApi, label: string): Promise<void> {
  for (const removed = new Set<string>(); ;) {
    try {
      await api.listContainers(label)
      return
    } catch (error) {
      const [, container] = /getting graph driver info \W*([0-9a-f]{64})/.exec(errorText(error)) ?? []
      if (container === undefined || removed.has(container)) throw error
      env.log.warn({ container, err: error }, 'removing a damaged container')
      await api.removeContainer(container)
      removed.add(container)
    }
  }
}
