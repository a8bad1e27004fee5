import type { FastifyInstance } from 'fastify'
import { newId } from '../../env/id.js'
import { requireCluster } from '../../model/cluster/cluster-of.js'
import { listChannels } from '../../model/cluster/notify-url.js'
import { errorText, SwarmError, wrongState } from '../../model/errors.js'
import { publicOrigin } from '../../model/labels/notify.js'
import type { RouteContext } from '../../routes/context.js'
import { sendJson } from '../../routes/http/response.js'
import { statusOperations } from '../../routes/schema/status.js'
import { serve } from '../../routes/serve.js'

/** The route behind `skep notify test`. It sends from this manager, and responds with the origins of the URLs. */
export function notifyRoute(app: FastifyInstance, { env, backend: { swarm } }: RouteContext): void {
  serve(app, statusOperations.testNotification, async ({ access }, reply) => {
    const cluster = requireCluster((await access.manager()).view)
    const urls = listChannels(cluster).map(({ url }) => url)
    const receivers = urls.map(publicOrigin)
    const [receiver] = receivers
    if (receiver === undefined)
      throw wrongState("the swarm notifies nobody: run 'skep label skep.notify=URL'")

    const { postNotification } = await import('./manager/post.js')
    const { web } = swarm.partHost.env
    const notification = { id: newId(env), remark: 'This is a test.', begun: [], ended: [] }
    const results = await Promise.allSettled(
      urls.map((url) => postNotification(env, web, cluster, url, notification)),
    )
    if (results.some(({ status }) => status === 'rejected')) {
      const outcomes = results.map((result, index) =>
        result.status === 'rejected'
          ? errorText(result.reason)
          : `${receivers[index]} has accepted the message`,
      )
      throw new SwarmError('Unknown', outcomes.join('; '))
    }
    return sendJson(reply, { receiver, receivers })
  })
}
