// The interface of a CSI (Container Storage Interface) plugin, with the types of its requests and responses.

import type { VolumeInfo } from '../../../model/objects.js'
import type { Topology } from '../../../model/spec/index.js'

type Texts = Readonly<Record<string, string>>
type Empty = object

export interface VolumeCapability {
  readonly block?: Empty
  readonly mount?: { readonly fsType: string; readonly mountFlags: readonly string[] }
  readonly accessMode: { readonly mode: number }
}

interface Use {
  readonly volumeId: string
  readonly volumeCapability: VolumeCapability
  readonly volumeContext: Texts
  readonly secrets: Texts
}

interface Stage extends Use {
  readonly publishContext: Texts
  readonly stagingTargetPath: string
}

type Capabilities = { readonly capabilities: readonly { readonly kind: { readonly type: number } | null }[] }

/**
 * The CSI calls that Skep makes, each as `[request, response]`. The fields mirror the protobuf schema in `messages.ts`.
 */
export interface CsiMethods {
  'Identity/GetPluginCapabilities': [Empty, Capabilities]
  'Controller/ControllerGetCapabilities': [Empty, Capabilities]
  'Controller/CreateVolume': [
    {
      readonly name: string
      readonly capacityRange?: { readonly RequiredBytes?: number; readonly LimitBytes?: number }
      readonly volumeCapabilities: readonly VolumeCapability[]
      readonly parameters: Texts
      readonly secrets: Texts
      readonly accessibilityRequirements?: Partial<Record<'Requisite' | 'Preferred', readonly Topology[]>>
    },
    { readonly volume: VolumeInfo | null },
  ]
  'Controller/DeleteVolume': [Pick<Use, 'volumeId' | 'secrets'>, Empty]
  'Controller/ControllerPublishVolume': [
    Use & { readonly nodeId: string },
    { readonly publishContext: Texts },
  ]
  'Controller/ControllerUnpublishVolume': [
    Pick<Use, 'volumeId' | 'secrets'> & { readonly nodeId: string },
    Empty,
  ]
  'Node/NodeGetCapabilities': [Empty, Capabilities]
  'Node/NodeGetInfo': [
    Empty,
    { readonly nodeId: string; readonly maxVolumesPerNode: number; readonly topology: Topology | null },
  ]
  'Node/NodeStageVolume': [Stage, Empty]
  'Node/NodePublishVolume': [Stage & { readonly targetPath: string }, Empty]
  'Node/NodeUnpublishVolume': [{ readonly volumeId: string; readonly targetPath: string }, Empty]
  'Node/NodeUnstageVolume': [Pick<Stage, 'volumeId' | 'stagingTargetPath'>, Empty]
}

export type CsiMethod = keyof CsiMethods

/** A CSI plugin that runs on this host. */
export interface CsiPlugin {
  /** The name with its tag, such as `ceph:latest`. */
  readonly name: string
  readonly roles: readonly ('controller' | 'node')[]
  /**
   * Calls a CSI method on the plugin.
   * @throws {SwarmError} with the plugin's name, the method and the plugin's message. The code is NotFound if the
   * plugin returned NOT_FOUND.
   */
  call<M extends CsiMethod>(
    method: M,
    request: CsiMethods[M][0],
    signal: AbortSignal,
  ): Promise<CsiMethods[M][1]>
  /**
   * Translates a path inside the plugin's container to the corresponding path on the host.
   * @throws {SwarmError} FailedPrecondition if mounts that the plugin makes at that path are not visible on the host.
   */
  hostPath(path: string): Promise<string>
}

/** Lists the enabled CSI plugins of this host. @throws {SwarmError} if the engine does not respond. */
export type ListCsiPlugins = () => Promise<readonly CsiPlugin[]>
