import { badLabel, readValidLabel } from '../../../model/labels/index.js'
import type { Service } from '../../../model/objects.js'
import { checkSchedule, parseSchedule } from '../../../model/services/schedule.js'
import { isJob } from '../../../model/services/service-mode.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'

const drillLabel = 'skep.drill'
export const drillCheckLabel = 'skep.drill.check'

export const getDrillCheck = ({ spec }: Service): string | undefined =>
  readValidLabel(spec.Labels, drillCheckLabel)

/** Returns the first time after `afterMs` at which one of these services asks for a drill, or Infinity. */
export function findNextDrillMs(services: readonly Service[], afterMs: number): number {
  const schedules = services.flatMap(({ spec }) => readValidLabel(spec.Labels, drillLabel) ?? [])
  return Math.min(...schedules.map((schedule) => parseSchedule({ schedule, timezone: 'UTC' }).after(afterMs)))
}

/** @throws {SwarmError} InvalidArgument if a service cannot have the drill that its labels ask for. */
export function checkDrillLabels(spec: ServiceSpec): void {
  const { [drillLabel]: schedule, [drillCheckLabel]: check } = spec.Labels ?? {}
  if (schedule !== undefined) {
    checkSchedule({ schedule, timezone: 'UTC' }, drillLabel)
    if (check === undefined)
      throw badLabel(
        drillLabel,
        `label ${drillLabel} needs a check: set ${drillCheckLabel} to a shell command that fails if the data is wrong`,
      )
  }
  if (check !== undefined && (getStackName({ spec }) === undefined || isJob(spec)))
    throw badLabel(
      drillCheckLabel,
      `label ${drillCheckLabel} runs in a container of a stack's copy: put it on a service of a stack that keeps running`,
    )
}
