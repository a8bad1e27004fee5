import type { FastifyInstance } from 'fastify'
import { reportingEvery } from '../env/reporting.js'
import { errorText, SwarmError } from '../model/errors.js'
import { parseImageReference } from '../model/image-reference.js'
import type { Plain, RouteContext } from './context.js'
import { ResponseStream } from './http/stream.js'
import { storeImageOperation } from './schema/images.js'

const progressEveryMs = 2000

/** `POST /skep/v1/images/store`: lets `skep deploy` show the progress of a step that can take minutes. */
export function storeImageRoute(app: FastifyInstance, { env, backend, closing }: RouteContext): void {
  app.post<Plain>('/skep/v1/images/store', { schema: storeImageOperation }, async (request, reply) => {
    const { name = '' } = request.query
    if (parseImageReference(name) === undefined)
      throw new SwarmError('InvalidArgument', 'invalid reference format')
    const { images } = await backend.swarm.manager()
    const stream = new ResponseStream(request, reply, 'application/jsonl', closing)
    let storedBytes = 0
    const report = (end = {}) => stream.write(`${JSON.stringify({ storedBytes, ...end })}\n`)
    const storing = images.find(name, { use: 'stage', onProgress: (bytes) => (storedBytes += bytes) })
    await report(
      await reportingEvery(env, progressEveryMs, () => void report(), storing).then(
        (image) => (image === undefined ? { error: `No such image: ${name}` } : { digest: image.digest }),
        (error: unknown) => ({ error: errorText(error) }),
      ),
    )
    stream.end()
    return reply
  })
}
