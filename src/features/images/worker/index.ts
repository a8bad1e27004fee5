import { join } from 'node:path'
import type { NewWorkerPart } from '../../../worker/agent/part.js'
import { fetchBlobCall, requestImageCall } from '../calls.js'
import { NodeImages } from './node-images.js'

export const imagesOnWorker: NewWorkerPart = ({ env, engine, swarmDirectory, managers, stopping }) => {
  const store = new NodeImages(env, engine, join(swarmDirectory, 'images'), async (request, signal) => {
    return (await managers.calleeNear(request.source).open(fetchBlobCall, request, { signal })).output
  })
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
