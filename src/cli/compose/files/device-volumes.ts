import { isWithin } from '../../../model/local-volumes.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { ComposeError } from '../positions.js'
import type { Project } from '../project.js'
import { mountsOf } from './binds.js'
import type { ComparePath } from './on-node.js'

/** A service's named volume that bind-mounts a project folder via `driver_opts`. It ties the service to one node. */
export interface DeviceVolume {
  readonly service: ServiceSpec
  /** The node that has the folder. */
  readonly nodeId: string
  /** A sentence for the deployment plan that the user sees. */
  readonly note: string
}

/**
 * Finds the node for each volume whose `driver_opts` bind-mount a project folder. The folder must already exist there,
 * because container engines do not create it.
 * @throws {ComposeError} if the manager does not have the folder.
 */
export async function locateDeviceVolumes(
  { model, positions, directory }: Project,
  services: readonly ServiceSpec[],
  compare: ComparePath,
): Promise<readonly DeviceVolume[]> {
  const found = []
  for (const [key, { name, driver_opts: options }] of Object.entries(model.volumes)) {
    const { o = '', device = '' } = options ?? {}
    if (!o.split(',').includes('bind') || directory === '/' || !isWithin(device, directory)) continue
    const { nodeId, hostname, same } = await compare(device)
    if (!same) {
      const path = ['volumes', key, 'driver_opts', 'device']
      const text = `${hostname} does not have ${device}: remove driver_opts, or run skep deploy on a manager that has this folder`
      throw new ComposeError(text, path, positions.at(path))
    }
    for (const service of services.filter((spec) => mountsOf(spec).some(({ Source }) => Source === name)))
      found.push({
        service,
        nodeId,
        note: `${service.Name}: ${device} is on ${hostname}, so the service runs there`,
      })
  }
  return found
}
