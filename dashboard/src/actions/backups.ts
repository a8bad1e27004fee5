import { argv } from '../../../src/model/text/shell.js'
import { call } from '../api/http.js'
import type { BackupSnapshot, BackupState } from '../api/types.js'
import { getServiceName, volumesText } from '../model/backups.js'
import { dateText, listText } from '../model/format.js'
import type { Action } from '../parts/dialog.js'

/** Backs up all replicas of a service, or without one, everything. */
export function backUp(service = ''): Action {
  return {
    title: `Back up ${service || 'everything'} now`,
    verb: 'Back up',
    preview: async () => {
      const { backups } = await call('GET /skep/v1/backups')
      const chosen = backups.filter(
        (backup) => backup.mode !== undefined && ['', getServiceName(backup)].includes(service),
      )
      const present = chosen.filter(({ lost }) => lost.length === 0)
      const missing = chosen.filter(({ lost }) => lost.length > 0)
      return {
        notes: [
          ...present.map((backup) => `Saves ${volumesText(backup)} on ${backup.hostname}.`),
          'Saves the state of the swarm.',
        ],
        warnings: [
          ...missing.map(
            ({ name, hostname }) => `${name} cannot be saved now: its data on ${hostname} is unavailable.`,
          ),
          ...present.flatMap(({ name, mode }) =>
            mode === 'live' ? [] : `${name} will ${mode} while its last changes are copied.`,
          ),
        ],
      }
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
      const { volumes, hostname, restoredFrom, stops, warnings } = await call(
        'POST /skep/v1/backups/restore-volumes/plan',
        { json: request },
      )
      return {
        notes: [
          `Replaces ${listText(volumes)} on ${hostname} with the backup of ${dateText(restoredFrom)}.`,
          ...(stops.length === 0
            ? []
            : [`Verifies the files first, and then restarts ${listText(stops)} on them.`]),
          'Keeps the replaced files under another name.',
        ],
        warnings,
      }
    },
    command: () => argv('skep volume restore', ...names, { '--replica': replica, '--at': at }),
    run: () => call('POST /skep/v1/backups/restore-volumes', { json: request }),
    done: 'The restore has started.',
  }
}

export const takeOver: Action = {
  title: 'Let this swarm make backups',
  verb: 'Take over',
  isDangerous: true,
  preview: () => ({
    warnings: [
      'The original swarm must be gone for good. If this is a rehearsal, cancel: the original would later restore this swarm’s data.',
    ],
  }),
  command: () => argv('skep backup take-over'),
  run: () => call('POST /skep/v1/backups/take-over'),
  done: 'This swarm makes the backups from now on.',
}
