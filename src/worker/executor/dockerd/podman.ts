import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import type { ContainerCreateBody } from '../../engine/types.js'
import { TaskError } from '../interface.js'
import type { EngineApi } from './api.js'

/**
 * Adapts a create request for Podman. Podman joins a health check's command with spaces and splits it again, so
 * arguments with spaces are sent as one JSON array. Behaviour: podman 4.3 pkg/specgenutil, makeHealthCheckFromCli.
 * @throws {TaskError} if the request asks for GPUs, which Podman's API would silently ignore.
 */
export function forPodman(body: ContainerCreateBody): ContainerCreateBody {
  if ((body.HostConfig?.DeviceRequests ?? []).length > 0) {
    throw new TaskError(
      'Podman takes no GPUs and no CDI devices over its Docker API: name their files in skep.devices, or place the service on nodes with Docker',
    )
  }
  const [kind, ...command] = body.Healthcheck?.Test ?? []
  if (kind !== 'CMD' || command.length < 2 || command.every((part) => /^\S+$/.test(part))) return body
  return { ...body, Healthcheck: { ...body.Healthcheck, Test: [JSON.stringify(command)] } }
}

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
      env.log.warn({ container, err: errorText(error) }, 'removing a damaged container')
      await api.removeContainer(container)
      removed.add(container)
    }
  }
}
