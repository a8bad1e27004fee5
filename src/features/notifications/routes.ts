import type { FastifyInstance } from 'fastify'
import { newId } from '../../env/id.js'
import { requireCluster } from '../../model/cluster/cluster-of.js'
import type { RouteContext } from '../../routes/context.js'
import { sendJson } from '../../routes/http/response.js'
import { statusOperations } from '../../routes/schema/status.js'
import { serve } from '../../routes/serve.js'

/** The route behind `skep notify test`. It posts from this manager, and responds with the origin of the URL. */
export function notifyRoute(app: FastifyInstance, { env, backend: { swarm } }: RouteContext): void {
  serve(app, statusOperations.testNotification, async ({ access }, reply) => {
    const { view } = await access.manager()
    const { postNotification } = await import('./manager/post.js')
    const { web } = swarm.partHost.env
    const notification = { id: newId(env), remark: 'This is a test.', begun: [], ended: [] }
    return sendJson(reply, {
      receiver: await postNotification(env, web, requireCluster(view), notification),
    })
  })
}
