import type { AttachedVolume, CsiVolume } from '../../../model/volumes/cluster-volumes.js'
import { errorText, hasCode, SwarmError } from '../../../model/errors.js'
import type { VolumeInfo } from '../../../model/objects.js'
import type { CsiMethods, CsiPlugin, VolumeCapability } from './plugin.js'

// Enum values from the CSI specification.
const controllerService = 1
const controllerCapabilities = { createDelete: 1, publishUnpublish: 2 } as const
const stageUnstage = 1
const modes = {
  singleNodeWriter: 1,
  singleNodeReader: 2,
  multiNodeReader: 3,
  multiNodeSingleWriter: 4,
  multiNodeMultiWriter: 5,
} as const

/**
 * Makes the CSI calls for one volume. Each method is idempotent, skips calls that the plugin does not support, and
 * throws the same errors as `CsiPlugin.call`.
 * Behaviour: moby/swarmkit manager/csi/plugin.go, agent/csi/plugin/plugin.go.
 */
export class VolumeCalls {
  readonly #plugin: CsiPlugin
  readonly #volume: CsiVolume
  readonly #signal: AbortSignal

  constructor(plugin: CsiPlugin, volume: CsiVolume, signal: AbortSignal) {
    this.#plugin = plugin
    this.#volume = volume
    this.#signal = signal
  }

  async create(): Promise<VolumeInfo> {
    const { spec, secrets } = this.#volume
    // A plugin that cannot create volumes only mounts existing storage, which it finds by the volume's name.
    if (!(await this.#controllerCan('createDelete')))
      return { volumeId: spec.Name, capacityBytes: 0, volumeContext: {}, accessibleTopology: [] }
    const { CapacityRange: range, AccessibilityRequirements: topology } = spec
    const { volume } = await this.#call('Controller/CreateVolume', {
      name: spec.Name,
      parameters: spec.Driver.Options,
      volumeCapabilities: [buildCapability(this.#volume)],
      secrets,
      // Omits an empty capacity range or topology. Docker's CLI always sends both, but CSI forbids empty ones.
      ...((range?.RequiredBytes || range?.LimitBytes) && { capacityRange: range }),
      ...((topology?.Requisite?.length || topology?.Preferred?.length) && {
        accessibilityRequirements: topology,
      }),
    })
    if (volume?.volumeId) return volume
    throw new SwarmError('Unknown', `CreateVolume of plugin ${this.#plugin.name} returned no volume ID`)
  }

  async delete(): Promise<void> {
    if (await this.#controllerCan('createDelete')) await this.#call('Controller/DeleteVolume', this.#use)
  }

  /** Attaches the volume to a node, and returns CSI's publish context, which the node needs to mount it. */
  async attach(nodeId: string): Promise<Readonly<Record<string, string>>> {
    if (!(await this.#controllerCan('publishUnpublish'))) return {}
    return (await this.#call('Controller/ControllerPublishVolume', { ...this.#use, nodeId })).publishContext
  }

  async detach(nodeId: string): Promise<void> {
    if (await this.#controllerCan('publishUnpublish'))
      await this.#call('Controller/ControllerUnpublishVolume', { ...this.#use, nodeId })
  }

  /** @returns the volume's path on the host. */
  async mount(publishContext: AttachedVolume['publishContext']): Promise<string> {
    const paths = await this.#paths()
    const hostPath = await this.#plugin.hostPath(paths.targetPath)
    const request = { ...this.#use, ...paths, publishContext }
    if (paths.stagingTargetPath !== '') await this.#call('Node/NodeStageVolume', request)
    await this.#call('Node/NodePublishVolume', request)
    return hostPath
  }

  async unmount(): Promise<void> {
    const request = { ...this.#use, ...(await this.#paths()) }
    try {
      await this.#call('Node/NodeUnpublishVolume', request)
      if (request.stagingTargetPath !== '') await this.#call('Node/NodeUnstageVolume', request)
    } catch (error) {
      // Treats NotFound as success. Otherwise, a node whose plugin cannot find the volume would never release it.
      if (!hasCode(error, 'NotFound')) throw error
    }
  }

  /** The fields that most CSI requests share. The encoder drops any that a particular request type lacks. */
  get #use() {
    const { info, secrets } = this.#volume
    const { volumeId = '', volumeContext = {} } = info ?? {}
    return { volumeId, volumeContext, secrets, volumeCapability: buildCapability(this.#volume) }
  }

  /**
   * Returns the same staging and target paths as Docker, because plugins written for Swarm expect them. The staging
   * path is empty if the plugin does not support staging.
   */
  async #paths() {
    const { id } = this.#volume
    const stages = await this.#has('Node/NodeGetCapabilities', stageUnstage)
    return { stagingTargetPath: stages ? `/data/staged/${id}` : '', targetPath: `/data/published/${id}` }
  }

  async #controllerCan(capability: keyof typeof controllerCapabilities): Promise<boolean> {
    return (
      (await this.#has('Identity/GetPluginCapabilities', controllerService)) &&
      this.#has('Controller/ControllerGetCapabilities', controllerCapabilities[capability])
    )
  }

  async #has(method: Extract<keyof CsiMethods, `${string}Capabilities`>, type: number): Promise<boolean> {
    return (await this.#call(method, {})).capabilities.some(({ kind }) => kind?.type === type)
  }

  #call<M extends keyof CsiMethods>(method: M, request: CsiMethods[M][0]): Promise<CsiMethods[M][1]> {
    return this.#plugin.call(method, request, this.#signal).catch((error: unknown) => {
      throw withoutSecrets(error, this.#volume)
    })
  }
}

/**
 * Masks the volume's secrets in an error message. Plugins may quote their request or mount command in an error, and the
 * message ends up in task statuses, events and logs.
 */
function withoutSecrets(error: unknown, { secrets }: CsiVolume): unknown {
  const original = errorText(error)
  // Match each line of a secret separately, in case the plugin trimmed the secret or escaped its line breaks.
  const lines = Object.values(secrets).flatMap((secret) => secret.split('\n').map((line) => line.trim()))
  const text = lines
    .filter((line) => line !== '')
    .flatMap((line) => [JSON.stringify(line).slice(1, -1), line])
    .toSorted((a, b) => b.length - a.length)
    .reduce((rest, line) => rest.replaceAll(line, '***'), original)
  // Do not attach the original error as `cause`, because it still contains the secret.
  return text === original
    ? error
    : new SwarmError(error instanceof SwarmError ? error.code : 'Unknown', text)
}

function buildCapability({ spec }: CsiVolume): VolumeCapability {
  const { Scope, Sharing, MountVolume: mount } = spec.AccessMode ?? {}
  const accessMode = { mode: toAccessMode(Scope === 'multi', Sharing) }
  if (mount === undefined) return { accessMode, block: {} }
  return { accessMode, mount: { fsType: mount.FsType ?? '', mountFlags: mount.MountFlags ?? [] } }
}

function toAccessMode(isMulti: boolean, sharing: string | undefined): number {
  if (sharing === 'readonly') return isMulti ? modes.multiNodeReader : modes.singleNodeReader
  if (isMulti && sharing === 'onewriter') return modes.multiNodeSingleWriter
  return isMulti && sharing === 'all' ? modes.multiNodeMultiWriter : modes.singleNodeWriter
}
