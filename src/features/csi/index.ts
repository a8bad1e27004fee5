import type { Feature } from '../feature.js'

/** Creates, attaches and mounts cluster volumes through CSI plugins. */
export const csi: Feature = {
  manager: async () => (await import('./manager/index.js')).csiOnManager,
  worker: async () => (await import('./worker/index.js')).csiOnWorker,
}
