import type { FastifyInstance } from 'fastify'
import { findService } from '../../manager/control/lookup.js'
import { parseCronRules, nextRunMs, type EndedRun } from '../../model/services/cron.js'
import type { Service } from '../../model/objects.js'
import { formatTime } from '../../model/text/time.js'
import { sendJson } from '../http/response.js'
import { cronOperations as operations, type CronState } from '../schema/cron.js'
import { serve } from '../serve.js'

/** The route with which `skep run` starts a job now. */
export function registerCronRunRoute(app: FastifyInstance): void {
  serve(app, operations.run, async ({ access, params, query }, reply) => {
    const { replace } = query
    const { view, control } = await access.manager()
    const { id } = findService(view, params.id)
    const run = await control.runJob({ id, replace })
    return sendJson(reply, { serviceId: id, ...run })
  })
}

/**
 * Describes a cron job for `/skep/v1/status`. Returns undefined for other services, and for a stopped job.
 * @param nowMs Unix time.
 */
export function describeCronState({ spec, cron, isStopped }: Service, nowMs: number): CronState | undefined {
  const rules = cron && parseCronRules(spec.Labels)
  if (cron === undefined || rules === undefined || isStopped) return undefined
  const { handled, run, lastRun } = cron
  return {
    schedule: rules.schedule,
    timezone: rules.timezone,
    nextRunAt: formatTime(nextRunMs(handled, nowMs)),
    ...(run && { run: { iteration: run.iteration, startedAt: formatTime(run.startedAtMs) } }),
    ...(lastRun && { lastRun: toEndedRun(lastRun) }),
  }
}

function toEndedRun({ startedAtMs, endedAtMs, ...rest }: EndedRun) {
  return { ...rest, startedAt: formatTime(startedAtMs), endedAt: formatTime(endedAtMs) }
}
