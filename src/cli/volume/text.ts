// Formats the output of the `skep volume` commands. A restore from a backup is reported as a volume move with
// `restoredFrom` set.
import { describeLastBackup } from '../../model/backups/backup-text.js'
import { parseVolumeName, volumeKey } from '../../model/volumes/local-volumes.js'
import { formatBytes } from '../../model/text/units.js'
import type { NodeVolumeList, UsedVolume, VolumeMoveResponse } from '../../routes/schema/local-volumes.js'
import type { ShortPath } from '../names/index.js'
import { formatTable } from '../table.js'
import { formatRelativeTime } from '../times.js'
import { formatLeftovers } from './leftover-text.js'

/** Formats the volumes in use, and then the leftovers. */
export function listText({ volumes }: NodeVolumeList): string {
  const leftovers = volumes.flatMap(({ leftover, status, ...volume }) =>
    leftover === undefined ? [] : { ...volume, leftover: { ...leftover, description: status } },
  )
  const used = formatVolumes(volumes.filter(({ leftover }) => leftover === undefined))
  if (leftovers.length === 0) return used
  const advice =
    "'skep prune' deletes the leftovers that hold nothing unique, and 'skep prune --volumes' the others too."
  return [used, ...formatLeftovers('LEFTOVER', leftovers), '', advice].join('\n')
}

function formatVolumes(volumes: NodeVolumeList['volumes']): string {
  const rows = volumes.map(
    ({ name, hostname, driver, sizeBytes, users, removedUsers, containers, status }) => [
      name,
      hostname,
      driver,
      sizeBytes === undefined ? '-' : formatBytes(sizeBytes),
      [
        ...users.filter((replica) => !removedUsers.includes(replica)),
        ...containers.map((container) => `container ${container}`),
      ].join(', ') || '-',
      status,
    ],
  )
  return formatTable([['NAME', 'NODE', 'DRIVER', 'SIZE', 'USERS', 'STATUS'], ...rows]).join('\n')
}

/** Lists the copies that a command is about to delete. */
export function formatDeletion(list: NodeVolumeList): string {
  const volumes = list.volumes.map((volume) => ({
    ...volume,
    status: [volume.status, describeLastBackup(volume, formatRelativeTime)].filter(Boolean).join('; '),
  }))
  return formatVolumes(volumes)
}

export function formatLastUse(name: string, { node, lastUsedAt, former }: UsedVolume): string {
  const age = lastUsedAt === undefined ? '' : `, which was last used at ${lastUsedAt}`
  return [
    `Tasks now use the copy of ${name} on ${node.hostname}${age}.`,
    // Skip a former node with the same hostname. It is the same host after a rejoin, so its files are not an old copy.
    ...former
      .filter(({ hostname }) => hostname !== node.hostname)
      .map(({ hostname }) => `The files on ${hostname} stay there as an old copy.`),
  ].join('\n')
}

export function formatOutcome(response: VolumeMoveResponse, short: ShortPath): string {
  const move = { ...response, volumes: response.volumes.map(short) }
  const { to, setAsideVolumes, waiting } = move
  return [
    move.restoredFrom === undefined ? moveText(move) : restoreText(move),
    ...setAsideVolumes.map(
      (name) => `The files that ${to.hostname} had before are in ${volumeKey(parseVolumeName(name))}.`,
    ),
    ...(move.state === 'done' && move.recovery === undefined ? waiting : []).map(
      (replica) => `${replica} does not run yet: see 'skep status'.`,
    ),
  ].join('\n')
}

function moveText({ volumes, from, to, state, error, totalBytes }: VolumeMoveResponse): string {
  const subject = `${volumes.join(', ')} from ${from.hostname} to ${to.hostname}`
  if (state === 'failed') return `Could not move ${subject}. The data stays on ${from.hostname}.\n${error}`
  if (state === 'cancelled') return `Cancelled the move of ${subject}. The data stays on ${from.hostname}.`
  if (state !== 'done') return `Moving ${subject}.`
  return `Moved ${subject}: ${formatBytes(totalBytes)}, verified. The old copy stays on ${from.hostname}.`
}

function restoreText({ volumes, to, state, error, totalBytes, restoredFrom }: VolumeMoveResponse): string {
  const subject = `${volumes.join(', ')} on ${to.hostname}`
  if (state === 'failed') return `Could not restore ${subject}. Nothing was replaced.\n${error}`
  if (state === 'cancelled')
    return `Cancelled the restore of ${subject}. Nothing was replaced.${error && `\n${error}`}`
  if (state !== 'done') return `Restoring ${subject} from the backup of ${restoredFrom}.`
  return `Restored ${subject}: ${formatBytes(totalBytes)}, verified.`
}
