import { backupLabel, parseBackupRules, savesMount, type BackupRules } from './backups.js'
import { isBelow, isReadOnlyBind } from '../volumes/local-volumes.js'
import { listDataMounts } from '../volumes/mount-kinds.js'
import { isGlobal } from '../services/service-mode.js'
import { badLabel, readLabel } from '../labels/index.js'
import type { ServiceSpec } from '../spec/index.js'
import { checkSchedule } from '../services/schedule.js'

/** @throws {SwarmError} InvalidArgument if a service cannot have the backups or the failover that its labels ask for. */
export function checkBackupLabels(spec: ServiceSpec, previous?: ServiceSpec): void {
  const rules = parseBackupRules(spec.Labels)
  if (rules === undefined) return
  checkSchedule({ schedule: rules.schedule, timezone: 'UTC' }, backupLabel)
  if (isGlobal(spec) || (spec.Labels?.['skep.scratch'] === 'all' && listDataMounts(spec).length === 0))
    throw badLabel(
      backupLabel,
      `label ${backupLabel} needs a service that follows its data: it must not be global, or have skep.scratch=all`,
    )
  const { Condition, MaxAttempts = 0 } = spec.TaskTemplate?.RestartPolicy ?? {}
  if (rules.failoverMs !== undefined && (Condition === 'none' || MaxAttempts > 0))
    throw badLabel(
      'skep.failover',
      'label skep.failover needs a service that restarts: set its restart condition to any or on-failure, without a limit of attempts',
    )
  checkPaths(spec, rules, previous)
}

function checkPaths(spec: ServiceSpec, { failoverMs }: BackupRules, previous?: ServiceSpec): void {
  const label = 'skep.backup.paths'
  const lacksPaths = (labels: ServiceSpec['Labels']) =>
    labels?.['skep.backup.before'] !== undefined && labels[label] === undefined
  // A service that was stored without the label must stay manageable.
  if (lacksPaths(spec.Labels) && !lacksPaths(previous?.Labels))
    throw badLabel(
      'skep.backup.before',
      `label skep.backup.before needs ${label}: name the mount that gets the dump, such as ${label}=/dumps, or set it to all if the service can start on the copy of all its files`,
    )
  const mounts = listDataMounts(spec).filter((mount) => !isReadOnlyBind(mount))
  const unknown = readLabel(spec.Labels, label).find(
    (path) => path !== 'all' && !mounts.some(({ target }) => target === path),
  )
  if (unknown !== undefined)
    throw badLabel(
      label,
      `label ${label} names ${unknown}, but the service mounts no data there: write the path of a named volume or a writable bind mount in the container`,
    )
  const saved = mounts.filter((mount) => savesMount(spec, mount))
  for (const { source, target } of mounts.filter((mount) => !saved.includes(mount))) {
    const outer = saved.find((mount) => source === mount.source || isBelow(source, mount.source))
    if (outer !== undefined)
      throw badLabel(
        label,
        `label ${label} leaves out ${target}, but a backup of ${outer.target} has its files: mount separate volumes or directories`,
      )
    if (failoverMs !== undefined)
      throw badLabel(label, `label skep.failover needs a backup of all data: add ${target} to ${label}`)
  }
}
