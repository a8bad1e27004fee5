import { backupLabel } from '../../../model/backups/backups.js'
import { findNextDrillMs, getDrillCheck } from './labels.js'
import type { DrillStatus, Service } from '../../../model/objects.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { formatTime } from '../../../model/text/time.js'
import type { View } from '../../../store/store.js'

/** Describes the drills of these services' stacks. A stack with backups but without a check has never been proven. */
export function describeDrills(view: View, services: readonly Service[], nowMs: number): DrillStatus[] {
  const stacks = services.flatMap((service) => {
    const isRelevant =
      service.spec.Labels?.[backupLabel] !== undefined || getDrillCheck(service) !== undefined
    return (isRelevant ? getStackName(service) : undefined) ?? []
  })
  return [...new Set(stacks)]
    .filter((stack) => view.stackCopies.get(stack) === undefined)
    .sort()
    .map((stackName) => {
      const members = view.services.by('stack', stackName)
      const { run, isRequested, lastSuccess, failure } = view.drills.get(stackName) ?? {}
      const nextMs = findNextDrillMs(members, nowMs)
      return {
        stackName,
        checks: members.flatMap((service) => (getDrillCheck(service) === undefined ? [] : service.spec.Name)),
        activity: run?.step ?? (isRequested ? 'waiting' : 'idle'),
        ...(nextMs < Infinity && { nextRunAt: formatTime(nextMs) }),
        ...(lastSuccess && {
          lastSuccess: {
            endedAt: formatTime(lastSuccess.atMs),
            backupAt: formatTime(lastSuccess.backupAtMs),
            restoreMs: lastSuccess.restoreMs,
            warnings: lastSuccess.warnings,
          },
        }),
        ...(failure && {
          failure: { endedAt: formatTime(failure.atMs), error: failure.error, lastLines: failure.lastLines },
        }),
      }
    })
}
