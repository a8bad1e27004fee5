import { nextRunMs } from '../../model/cron.js'
import { stackOf } from '../../model/stack.js'
import type { Collector } from './collector.js'

const ofService = ['service', 'stack'] as const

/** The last result and the next run of each cron job. Every manager reports them. */
export const cronMetrics: Collector = (gauge) => {
  const next = gauge(
    'skep_cron_next_run_timestamp_seconds',
    'When a cron job runs next, as Unix time',
    ofService,
  )
  const last = gauge(
    'skep_cron_last_run_timestamp_seconds',
    'When the last run of a cron job ended, as Unix time, with its result: succeeded, failed, timed-out or replaced',
    [...ofService, 'result'],
  )
  const success = gauge(
    'skep_cron_last_success_timestamp_seconds',
    'When a cron job last succeeded, as Unix time; before the first success, when it was created',
    ofService,
  )

  return (env, { swarm }) => {
    for (const each of [next, last, success]) each.reset()
    for (const service of swarm.localManager()?.view.services.list() ?? []) {
      if (service.cron === undefined) continue
      const { handled, lastRun, lastSuccessMs = service.createdAtMs } = service.cron
      const labels = { service: service.spec.Name ?? '', stack: stackOf(service) ?? '' }
      next.set(labels, nextRunMs(handled, env.nowMs()) / 1000)
      success.set(labels, lastSuccessMs / 1000)
      if (lastRun !== undefined) last.set({ ...labels, result: lastRun.result }, lastRun.endedAtMs / 1000)
    }
  }
}
