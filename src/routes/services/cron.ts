import type { FastifyInstance } from 'fastify'
import { findService } from '../../manager/control/lookup.js'
import { parseCronRules, nextRunMs, type CronStatus, type EndedRun } from '../../model/services/cron.js'
import type { Service } from '../../model/objects.js'
import { formatTime } from '../../model/text/time.js'
import { sendJson } from '../http/response.js'
import { cronOperations as operations, type CronState } from '../schema/cron.js'
import type { Run } from '../schema/runs.js'
import { serve } from '../serve.js'
import { describeRun } from './runs.js'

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

/** Lists the run in progress and the recent ones, the newest first. */
export function listCronRuns({ run, lastRun, recentRuns }: CronStatus): readonly Run[] {
  // A swarm with cluster version 1 stores only the last run.
  const ended = recentRuns ?? (lastRun ? [lastRun] : [])
  const current = run && {
    result: 'running' as const,
    iteration: run.iteration,
    startedAtMs: run.startedAtMs,
  }
  const runs = current ? [current, ...ended] : ended
  // A run ends after the ones that were skipped because of it.
  return runs.toSorted((a, b) => b.startedAtMs - a.startedAtMs).map(describeRun)
}

function toEndedRun({ startedAtMs, endedAtMs, ...rest }: EndedRun) {
  return { ...rest, startedAt: formatTime(startedAtMs), endedAt: formatTime(endedAtMs) }
}
