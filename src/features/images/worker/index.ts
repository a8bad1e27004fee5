import { join } from 'node:path'
import type { NewWorkerPart } from '../../../worker/agent/part.js'
import { fetchBlobCall, requestImageCall } from '../calls.js'
import type { FetchBlob } from './transfer-job.js'
import { NodeImages } from './node-images.js'

/**
 * The worker's side of copying images between nodes without a registry. It connects `NodeImages` to the agent and to
 * the managers.
 */
export const imagesOnWorker: NewWorkerPart = (context) => {
  const { env, engine, containers, swarmDirectory, managers, stopping } = context
  const fetchBlob: FetchBlob = async (request, signal) => {
    return (await managers.calleeNear(request.source).open(fetchBlobCall, request, { signal })).output
  }
  const store = new NodeImages(env, engine, join(swarmDirectory, 'images'), fetchBlob, containers)
  stopping.addEventListener('abort', () => store.stop())
  return {
    calls: () => store.handlers,
    images: {
      request: (key, signal, onProgress) =>
        store.request(key, () => managers.call(requestImageCall, { key }, { signal }), signal, onProgress),
      prune: (unneededOf, dryRun) => store.prune(unneededOf, dryRun),
    },
    shared: store,
  }
}
