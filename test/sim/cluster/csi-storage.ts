import { abortable } from '../../../src/env/abortable.js'
import { SwarmError } from '../../../src/model/errors.js'
import type { CsiMethod, CsiMethods, CsiPlugin } from '../../../src/features/csi/worker/plugin.js'
import type { Machine } from './machine.js'
import { pause, type World } from './world.js'

export const pluginName = 'disks'
/** The name of the service that writes to the disk of the same name. */
export const writerName = 'writer'

interface Disk {
  attachedTo?: string | undefined
  mountedOn?: Machine | undefined
}

/**
 * Network disks for one writer, and their CSI plugin. Calls are slow, sometimes fail before or after their effect, and
 * take effect even if the caller has given up. The plugin protects nothing: a call that endangers data ends the run.
 */
export class SimulatedStorage {
  /** By name, which is also the plugin's ID. */
  readonly disks = new Map<string, Disk>()
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  /** Starts the plugin on a machine. It outlives skepd. */
  install(machine: Machine): CsiPlugin {
    machine.engine.onStart(({ spec }) => {
      if (!spec.name.startsWith(writerName)) return
      this.#world.count('starts with a cluster volume')
      this.#require(
        this.disks.get(writerName)?.mountedOn === machine,
        `${machine.name} writes without a mount`,
      )
    })
    const busy = new Set<string>()
    return {
      name: `${pluginName}:latest`,
      roles: ['controller', 'node'],
      hostPath: (path) => Promise.resolve(path),
      call: async <M extends CsiMethod>(method: M, request: CsiMethods[M][0], signal: AbortSignal) => {
        signal.throwIfAborted()
        const { name, volumeId = name, nodeId } = request as Partial<Record<string, string>>
        const respond = () => this.#respond(machine, method, volumeId ?? '', nodeId) as CsiMethods[M][1]
        if (volumeId === undefined) return respond()
        // CSI asks this of each instance of a plugin. The instances on different machines do not know each other.
        if (busy.has(volumeId)) throw new SwarmError('Unknown', 'ABORTED: another operation is pending')
        busy.add(volumeId)
        return abortable(
          signal,
          this.#unreliably(respond).finally(() => busy.delete(volumeId)),
        )
      },
    }
  }

  async #unreliably<T>(effect: () => T): Promise<T> {
    const { chance } = this.#world
    const maybeFail = () => {
      if (chance.perMille(40)) throw new SwarmError('Unknown', 'UNAVAILABLE: the storage does not respond')
    }
    await pause(this.#world, chance.below(chance.pick([10, 10, 300, 10_000])))
    maybeFail()
    const result = effect()
    maybeFail()
    return result
  }

  #respond(machine: Machine, method: CsiMethod, volumeId: string, nodeId: string | undefined): object {
    if (method.endsWith('Capabilities')) return { capabilities: [1, 2].map((type) => ({ kind: { type } })) }
    if (method === 'Node/NodeGetInfo') return { nodeId: machine.name, maxVolumesPerNode: 0, topology: null }
    this.#world.trace(machine.name, `plugin: ${method} ${volumeId} ${nodeId ?? ''}`)
    const disk = this.disks.get(volumeId) ?? {}
    switch (method) {
      case 'Controller/CreateVolume':
        this.disks.set(volumeId, disk)
        return { volume: { volumeId, capacityBytes: 0, volumeContext: {}, accessibleTopology: [] } }
      case 'Controller/DeleteVolume':
        this.#require(disk.attachedTo === undefined, `${volumeId} is deleted while it is attached`)
        if (this.disks.delete(volumeId)) this.#world.count('deleted cluster volumes')
        return {}
      case 'Controller/ControllerPublishVolume':
        this.#require((disk.attachedTo ??= nodeId) === nodeId, `${volumeId} is published on two nodes`)
        return { publishContext: {} }
      case 'Controller/ControllerUnpublishVolume':
        if (disk.attachedTo === nodeId) this.#detach(disk)
        return {}
      case 'Node/NodeStageVolume':
      case 'Node/NodePublishVolume':
        this.#require(disk.attachedTo === machine.name, `${machine.name} mounts a disk that it does not have`)
        disk.mountedOn = machine
        return {}
      default:
        this.#require(!writes(machine), `${machine.name} unmounts a disk while it writes`)
        if (disk.mountedOn === machine) disk.mountedOn = undefined
        return {}
    }
  }

  #detach(disk: Disk): void {
    const { mountedOn: user } = disk
    // A node that has left cannot be asked again if its unmount has failed.
    const isSafe = user === undefined || (user.node?.status().state === 'inactive' && !writes(user))
    this.#require(isSafe, `a disk is detached while ${user?.name} has mounted it`)
    this.#world.count('detached cluster volumes')
    disk.attachedTo = disk.mountedOn = undefined
  }

  #require(isTrue: boolean, violation: string): void {
    if (!isTrue) this.#world.fail(new Error(violation))
  }
}

function writes({ engine }: Machine): boolean {
  return engine
    .containers()
    .some(({ spec, state }) => spec.name.startsWith(writerName) && state === 'running')
}
