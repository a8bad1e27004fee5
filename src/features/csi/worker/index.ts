import type { WorkerContext, WorkerPart } from '../../../worker/agent/part.js'
import { listManagedPlugins } from './managed-plugins.js'
import { NodeCsi } from './node-csi.js'
import type { ListCsiPlugins } from './plugin.js'

/**
 * The worker's side of cluster volumes: it mounts them for tasks, and passes the leader's calls on to CSI plugins.
 * @param listPlugins default: the managed plugins of the engine.
 */
export function csiOnWorker(
  { env, engine, requireUnused }: WorkerContext,
  listPlugins: ListCsiPlugins = () => listManagedPlugins(engine),
): WorkerPart {
  const csi = new NodeCsi(env, listPlugins)
  return { calls: () => csi.handlers(requireUnused), clusterVolumes: csi }
}
