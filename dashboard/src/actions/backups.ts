import { argv } from '../../../src/model/text/shell.js'
import { call } from '../api/http.js'
import type { BackupSnapshot, BackupState, DrillState, RestorePlan } from '../api/types.js'
import { formatVolumes } from '../model/backups.js'
import { formatDate, listText } from '../model/format.js'
import type { Action } from '../parts/dialog.js'
import { startAndWatch } from './operations.js'

/** Backs up all replicas of a service, or all services if `service` is empty. */
export function backUp(service = ''): Action {
  return {
    title: `Back up ${service || 'everything'} now`,
    verb: 'Back up',
    preview: async () => {
      const [{ names }, { backups }] = await Promise.all([
        call('POST /skep/v1/backups/run/plan', { query: { name: service } }),
        call('GET /skep/v1/backups'),
      ])
      const chosen = backups.filter(({ name, mode }) => mode !== undefined && names.includes(name))
      const available = chosen.filter(({ lost }) => lost.length === 0)
      const notes = available.map((backup) => `Saves ${formatVolumes(backup)} on ${backup.hostname}.`)
      notes.push('Saves the state of the swarm.')

      const warnings: string[] = []
      for (const { name, hostname, lost } of chosen) {
        if (lost.length > 0)
          warnings.push(`${name} cannot be saved now: its data on ${hostname} is unavailable.`)
      }
      for (const { name, mode } of available) {
        if (mode !== 'live') warnings.push(`${name} will ${mode} while its last changes are copied.`)
      }
      return { notes, warnings }
    },
    command: () => argv('skep backup now', ...(service === '' ? [] : [service])),
    run: () => call('POST /skep/v1/backups/run', { query: { name: service } }),
    done: 'The backup is about to start.',
  }
}

export function restore({ name: replica, saved: names }: BackupState, { time: at }: BackupSnapshot): Action {
  const request = { volumes: names, replica, at }
  return {
    title: `Restore the data of ${replica}`,
    verb: 'Replace the data',
    isDangerous: true,
    preview: async () => {
      const plan = await call('POST /skep/v1/backups/restore-volumes/plan', { json: request })
      const { stops, warnings } = plan
      const notes = [describeReplacement(plan)]
      if (stops.length > 0)
        notes.push(`Verifies the files first, and then restarts ${listText(stops)} on them.`)
      notes.push('Keeps the replaced files under another name.')
      return { notes, warnings }
    },
    command: () => argv('skep volume restore', ...names, { '--replica': replica, '--at': at }),
    run: () => call('POST /skep/v1/backups/restore-volumes', { json: request }),
    done: 'The restore has started.',
  }
}

/** Restores backups of a stack's replicas that belong together, all or none. */
export function restoreSet(stackName: string, backups: readonly BackupState[]): Action {
  const parts = backups.map(({ name: replica, saved: volumes }) => ({ replica, volumes }))
  return {
    title: `Restore all data of ${stackName}`,
    fields: [
      { name: 'at', label: 'Until a time, such as 2026-05-01T14:00:00Z', value: '', isOptional: true },
    ],
    verb: 'Replace the data',
    isDangerous: true,
    preview: async ({ at = '' }) => {
      const set = await call('POST /skep/v1/backups/set/plan', { json: { parts, at: at.trim() } })
      const unsaved = parts.find(({ replica }) => !set.parts.some((part) => part.replica === replica))
      if (unsaved !== undefined) return { refusal: `${unsaved.replica} has no backup until then.` }
      const plans = await Promise.all(
        set.parts.map((json) => call('POST /skep/v1/backups/restore-volumes/plan', { json })),
      )
      const notes = plans.map(describeReplacement)
      notes.push(
        'Verifies all files first, and then restarts the services on them. If one part fails, nothing changes.',
      )
      notes.push('Keeps the replaced files under other names.')
      return { notes, warnings: [...set.warnings, ...plans.flatMap(({ warnings }) => warnings)] }
    },
    command: ({ at = '' }) => argv('skep volume restore', stackName, { '--at': at.trim() || undefined }),
    run: ({ at = '' }) =>
      startAndWatch(call('POST /skep/v1/backups/restore-set', { json: { parts, at: at.trim() } })),
    done: 'The restore has started.',
  }
}

function describeReplacement({ volumes, hostname, restoredFrom }: RestorePlan): string {
  return `Replaces ${listText(volumes)} on ${hostname} with the backup of ${formatDate(restoredFrom)}.`
}

export function drill({ stackName: name, checks }: DrillState): Action {
  return {
    title: `Prove the backups of ${name}`,
    verb: 'Start the drill',
    preview: () => ({
      notes: [
        `Restores the newest backups into a sealed copy of ${name}, which needs as much disk space and memory.`,
        `Runs the check of ${listText(checks)} there, and removes the copy.`,
      ],
    }),
    command: () => argv('skep backup drill', name),
    run: () => call('POST /skep/v1/drills/run', { query: { name } }),
    done: 'The drill is about to start.',
  }
}

export const takeOver: Action = {
  title: 'Let this swarm make backups',
  verb: 'Take over',
  isDangerous: true,
  preview: () => ({
    warnings: [
      'The original swarm must be gone for good. If this is a drill, cancel: the original would later restore this swarm’s data.',
    ],
  }),
  command: () => argv('skep backup take-over'),
  run: () => call('POST /skep/v1/backups/take-over'),
  done: 'This swarm makes the backups from now on.',
}
