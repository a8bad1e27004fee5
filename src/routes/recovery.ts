import { Readable } from 'node:stream'
import type { FastifyInstance } from 'fastify'
import type { RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { recoveryOperations as operations } from './schema/recovery.js'
import type { RequestAccess } from './access/request-access.js'
import { archiveType } from './schema/operation.js'
import { serve } from './serve.js'

/** Skep's own routes for disaster recovery: recover, backup and restore. Docker's API has no equivalent. */
export function registerRecoveryRoutes(
  app: FastifyInstance,
  { env, backend: { swarm }, events }: RouteContext,
): void {
  /** Streams the backup, and records the backup time in the swarm after the last byte was sent. */
  async function* recordWhenSent(
    access: RequestAccess,
    content: AsyncIterable<Buffer>,
  ): AsyncGenerator<Buffer> {
    yield* content
    try {
      const { control } = await access.manager()
      await control.noteBackup({})
    } catch (error) {
      env.log.warn({ err: error }, 'could not store the time of the backup')
    }
  }

  serve(
    app,
    operations.recover,
    async ({ body: { force = false, listenAddr = '', advertiseAddr = '' } }, reply) => {
      const recovered = await swarm.recover({ force, listenAddr, advertiseAddr })
      events.attach()
      return sendJson(reply, recovered)
    },
  )

  serve(app, operations.backup, async ({ access, body: { unlockKey = '', stale = false } }, reply) => {
    const { content } = await swarm.backup({ unlockKey, stale })
    reply.raw.setHeader('Content-Type', archiveType)
    // With `stale`, the backup may miss recent changes, so do not record it as the swarm's latest backup.
    const sent = stale ? content : recordWhenSent(access, content)
    return reply.send(Readable.from(sent, { objectMode: false }))
  })

  serve(app, operations.restore, async ({ body, query }, reply) => {
    const { listenAddr = '', advertiseAddr = '' } = query
    const pieces = body.iterator({ destroyOnReturn: false })
    const archive = { [Symbol.asyncIterator]: () => pieces }
    const restoring = swarm.restore(archive, { listenAddr, advertiseAddr }).then((manifest) => {
      events.attach()
      return manifest
    })
    await Promise.allSettled([restoring])
    // Drain the upload first. The response closes the connection, so a client still sending would get EPIPE.
    for (let next = await pieces.next(); next.done !== true;) next = await pieces.next()
    return sendJson(reply, await restoring)
  })
}
