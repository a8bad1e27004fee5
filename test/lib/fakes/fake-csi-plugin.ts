import type { CsiVolume } from '../../../src/model/volumes/cluster-volumes.js'
import { SwarmError } from '../../../src/model/errors.js'
import type { CsiMethod, CsiMethods, CsiPlugin } from '../../../src/features/csi/worker/plugin.js'

export const csiVolume = {
  id: 'v',
  spec: { Name: 'data', Labels: {}, Driver: { Name: 'csi', Options: {} }, AccessMode: { MountVolume: {} } },
  info: { volumeId: 'disk-1', capacityBytes: 0, volumeContext: {}, accessibleTopology: [] },
  secrets: {},
} satisfies CsiVolume

/** A plugin that records its calls about volumes. */
export class FakeCsiPlugin implements CsiPlugin {
  readonly name = 'csi:latest'
  readonly roles = ['controller', 'node'] as const
  /** The names of the calls, such as `CreateVolume`. */
  readonly calls: string[] = []
  readonly requests = new Map<string, object>()
  /** The numbers that the plugin lists as its capabilities, for all of its services. */
  capabilities = [1, 2]
  /** Delays the call of this name, or makes it fail with the text. */
  readonly faults = new Map<string, string | Promise<void>>()

  async call<M extends CsiMethod>(method: M, request: CsiMethods[M][0]): Promise<CsiMethods[M][1]> {
    const [, name = ''] = method.split('/')
    if (name.endsWith('Volume')) this.calls.push(name)
    this.requests.set(name, request)
    const fault = await this.faults.get(name)
    if (fault !== undefined) throw new SwarmError('Unknown', fault)
    return {
      capabilities: this.capabilities.map((type) => ({ kind: { type } })),
      volume: csiVolume.info,
      publishContext: { device: '/dev/sdb' },
      nodeId: 'machine-1',
      maxVolumesPerNode: 0,
      topology: null,
    }
  }

  hostPath(path: string): Promise<string> {
    return Promise.resolve(`/plugin${path}`)
  }
}
