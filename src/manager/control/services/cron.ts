import { cronLabel, hasLostSchedule, parseCronRules } from '../../../model/services/cron.js'
import type { Service } from '../../../model/objects.js'
import { argv } from '../../../model/text/shell.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { parseSchedule } from '../../../model/services/schedule.js'
import type { Tx } from '../../../store/transaction.js'
import { startRun } from '../../policy/cron-runs.js'
import type { WriteArgs } from '../interface.js'
import { findService } from '../lookup.js'
import { errorWithRemedies, option, otherStep } from '../../../model/problems/remedies.js'
import { clusterError } from '../../../model/errors.js'

/**
 * Returns the cron fields to store when a service is created or updated, or undefined if it is no cron job.
 * Changing the spec neither interrupts a run in progress nor starts a new one. A job that loses its schedule stays a
 * cron job without one, because an ordinary job would run at once, and again at each update.
 * @param nowMs the Unix time at which a new schedule takes effect.
 * @param before the existing service, if this is an update.
 */
export function scheduleJob(
  spec: ServiceSpec,
  nowMs: number,
  before?: Service,
): Required<Pick<Service, 'cron' | 'updateStatus'>> | undefined {
  const rules = parseCronRules(spec.Labels)
  const former = parseCronRules(before?.spec.Labels)
  if (rules === undefined) {
    if (before?.cron === undefined) return undefined
    const { skipped: _noLongerDue, ...cron } = before.cron
    return { cron, updateStatus: completedUpdate(nowMs, 'job has no schedule') }
  }
  const isSame = rules.schedule === former?.schedule && rules.timezone === former.timezone
  const kept = isSame && !before?.isStopped ? before?.cron?.handled : undefined
  return {
    cron: { ...before?.cron, handled: kept ?? [{ fromMs: 0, untilMs: parseSchedule(rules).after(nowMs) }] },
    updateStatus: completedUpdate(nowMs, 'job is scheduled'),
  }
}

/** Reports an update as completed, because the Docker CLI would otherwise block until the job's tasks have run. */
function completedUpdate(nowMs: number, message: string): NonNullable<Service['updateStatus']> {
  return { state: 'completed', startedAtMs: nowMs, completedAtMs: nowMs, message }
}

/** Whether an update forces a job that has lost its schedule to run. It is an ordinary job afterwards. */
export function forcesUnscheduledJob(before: Service, spec: ServiceSpec): boolean {
  const isForced = (spec.TaskTemplate?.ForceUpdate ?? 0) > (before.spec.TaskTemplate?.ForceUpdate ?? 0)
  return isForced && hasLostSchedule(before) && spec.Labels?.[cronLabel] === undefined
}

/** Implements `Control.runJob`. */
export function runJob(tx: Tx, { id, replace = false }: WriteArgs<'runJob'>): { iteration: number } {
  const service = findService(tx, id)
  const { cron, spec } = service
  const { Name: name } = spec
  if (cron === undefined) {
    throw errorWithRemedies(
      'FailedPrecondition',
    )`service ${name} has no label ${cronLabel}; to run another job again, ${otherStep('raise its ForceUpdate', argv('docker service update --force', name))}`
  }
  if (service.isStopped)
    throw clusterError('FailedPrecondition', `service ${spec.Name} is stopped: start it first`)
  if (cron.run !== undefined && !replace && parseCronRules(spec.Labels)?.overlap !== 'replace') {
    throw errorWithRemedies(
      'AlreadyExists',
    )`run ${cron.run.iteration} of ${name} is still in progress; wait for it, or stop it with ${option('replace')}`
  }
  return { iteration: startRun(tx, service, cron) }
}
