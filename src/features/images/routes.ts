import { reportingEvery } from '../../env/reporting.js'
import { stackNotFound } from '../../manager/control/lookup.js'
import { listStorageNodes } from '../../manager/policy/local-images.js'
import { localImageTag } from '../../model/images/local-images.js'
import { badRequest, errorText } from '../../model/errors.js'
import { parseImageReference } from '../../model/images/image-reference.js'
import type { Routes } from '../../routes/context.js'
import { sendJson } from '../../routes/http/response.js'
import { ResponseStream } from '../../routes/http/stream.js'
import {
  inspectUploadOperation,
  storeImageOperation,
  uploadImageOperation,
} from '../../routes/schema/images.js'
import { getImageSource } from './image-source.js'
import { serve } from '../../routes/serve.js'

const progressEveryMs = 2000

/**
 * The API routes that put an image into this manager's blob store, from which other nodes can fetch it without a
 * registry. The image comes from the manager's engine, or from an uploaded archive.
 */
export const registerImageRoutes: Routes = (app, { env, backend, closing }) => {
  // Lets `skep deploy` show the progress of a step that can take minutes.
  serve(app, storeImageOperation, async (request, reply) => {
    const { image: name } = request.query
    if (parseImageReference(name) === undefined) throw badRequest('invalid reference format')
    const { view } = await request.access.manager()
    const images = getImageSource(backend.swarm)
    const stream = new ResponseStream(request, reply, 'application/jsonl', closing)
    let storedBytes = 0
    const report = (end = {}) => stream.write(`${JSON.stringify({ storedBytes, ...end })}\n`)
    const store = async () => {
      const found = await images.find(name, { use: 'plan' })
      // An image that the swarm already knows does not need the long grace period of `stage`.
      const use = view.localImages.get(found?.digest) === undefined ? 'stage' : 'deploy'
      const image = await images.find(name, { use, onProgress: (bytes) => (storedBytes += bytes) })
      // A prune may have taken the image from the engine since the leader had it stored.
      return image?.digest ?? images.findStoredDigest(name)
    }
    await report(
      await reportingEvery(env, progressEveryMs, () => void report(), store()).then(
        (digest) => (digest === undefined ? { error: `No such image: ${name}` } : { digest }),
        (error: unknown) => ({ error: errorText(error) }),
      ),
    )
    stream.end()
    return reply
  })

  serve(app, inspectUploadOperation, async ({ access, params, query: { digest = '' } }, reply) => {
    const { view } = await access.manager()
    const hasPreviews = access.restriction?.user.previews?.original === params.id
    if (!hasPreviews && !access.visibility.includes(params.id)) throw stackNotFound(params.id)
    if (!view.stacks.get(params.id)?.images.includes(digest)) return sendJson(reply, { isUploaded: false })
    const known = view.localImages.get(digest)
    const isHeld =
      known !== undefined && listStorageNodes(view, known).some(({ status }) => status.state !== 'down')
    // No service uses the image after a dry run or a refusal. This manager then keeps it for another hour.
    const isUploaded =
      isHeld ||
      (await getImageSource(backend.swarm).find(localImageTag(digest), { use: 'stage' })) !== undefined
    return sendJson(reply, { isUploaded })
  })

  // A deployer, who may change only one stack and has no access to the engine, can add an image only through this
  // route.
  serve(app, uploadImageOperation, async ({ access, body, params: { id: stack } }, reply) => {
    const { control } = await access.manager()
    access.attempt = { action: `upload image ${stack}`, stack }
    await access.check(() => access.restriction?.mustUpload(stack))
    // Read the rest of the upload before responding, because a client that is still sending would get EPIPE.
    const digest = await getImageSource(backend.swarm)
      .receive(body.iterator({ destroyOnReturn: false }), access.restriction !== undefined)
      .finally(() => body.resume())
    await control.uploadImage({ stack, digest })
    return sendJson(reply, { digest })
  })
}
