import { cronLabel, parseCronRules } from '../../../model/services/cron.js'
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
 * Returns the cron fields to store when a service is created or updated, or undefined if the spec has no schedule.
 * Changing the spec neither interrupts a run in progress nor starts a new one.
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
  if (rules === undefined) return undefined
  const isSame = rules.schedule === former?.schedule && rules.timezone === former.timezone
  const kept = isSame && !before?.isStopped ? before?.cron?.handled : undefined
  return {
    cron: { ...before?.cron, handled: kept ?? [{ fromMs: 0, untilMs: parseSchedule(rules).after(nowMs) }] },
    // Report the update as completed, because the Docker CLI would otherwise block until the job's tasks have run.
    updateStatus: {
      state: 'completed',
      startedAtMs: nowMs,
      completedAtMs: nowMs,
      message: 'job is scheduled',
    },
  }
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
  if (cron.run !== undefined && !replace && parseCronRules(spec.Labels)?.overlap === 'skip') {
    throw errorWithRemedies(
      'AlreadyExists',
    )`run ${cron.run.iteration} of ${name} is still in progress; wait for it, or stop it with ${option('replace')}`
  }
  return { iteration: startRun(tx, service, cron) }
}
