// Puts the supervisor into a database's container, and writes its orders.
import { posix } from 'node:path'
import type { ImageInspect } from '../../../client/responses.js'
import type { ContainerCreateBody } from '../../../worker/engine/types.js'
import type { DatabaseOrder } from '../calls.js'
import { supervisorScript } from './supervisor/script.js'

/** The script is in a variable, so that each container keeps the version with which it has started. */
export const callSupervisor = (entry: 'supervise' | 'watch' | 'take_order' | 'check'): readonly string[] => [
  'sh',
  '-c',
  'eval "$SKEP_STANDBY_SCRIPT"',
  'skep-standby',
  entry,
]

export function withSupervisor(
  taskId: string,
  body: ContainerCreateBody,
  image: ImageInspect['Config'],
): ContainerCreateBody {
  // As in Docker, an entrypoint of the container also drops the image's command.
  const entrypoint = (body.Entrypoint ?? image?.Entrypoint ?? []).filter((word) => word !== '')
  const command = body.Cmd?.length ? body.Cmd : body.Entrypoint?.length ? [] : (image?.Cmd ?? [])
  const words = [...entrypoint, ...command]
  const firstOption = words.findIndex(
    (word, at) =>
      word.startsWith('-') &&
      (at === entrypoint.length || posix.basename(words[at - 1] ?? '') === 'postgres'),
  )
  // A tmpfs that every container has, even with a read-only root.
  const directory = `/dev/shm/skep-standby-${taskId}`
  const check = body.Healthcheck?.Test?.length ? body.Healthcheck.Test : image?.Healthcheck?.Test
  const Test = excuseStandby(check ?? [], `${directory}/excused`)
  return {
    ...body,
    Entrypoint: callSupervisor('supervise'),
    Cmd: words,
    Env: [
      ...(body.Env ?? []),
      `SKEP_STANDBY_DIR=${directory}`,
      `SKEP_COMMAND_WORDS=${firstOption === -1 ? words.length : firstOption}`,
      `SKEP_USER_CONFIG=${findConfigFile(words) ?? ''}`,
      `SKEP_STANDBY_SCRIPT=${supervisorScript}`,
    ],
    ...(Test && { Healthcheck: { ...body.Healthcheck, Test } }),
  }
}

/** Returns the file that the server would read, if its command names one. `-D` names the directory with that file. */
function findConfigFile(words: readonly string[]): string | undefined {
  const named = words.map((word) => /^(?:-c|--)?config[_-]file=(.+)/.exec(word)?.[1]).findLast(Boolean)
  const directory = words.findLast((_word, at) => words[at - 1] === '-D')
  return named ?? (directory && posix.join(directory, 'postgresql.conf'))
}

/** A health check is written for a primary. It would end a standby that copies a large database, or if it writes. */
function excuseStandby([kind, ...words]: readonly string[], path: string): readonly string[] | undefined {
  if (kind === 'CMD-SHELL') return [kind, `[ ! -e ${path} ] || exit 0; ${words.join(' ')}`]
  return kind === 'CMD' ? [kind, 'sh', '-c', `[ -e ${path} ] || exec "$@"`, 'sh', ...words] : undefined
}

export function formatOrder({ epoch, role, sync, pairedAtMs, upstream }: DatabaseOrder): string {
  const { address, port, password, major, settings } = upstream ?? {}
  return [epoch, role, sync, pairedAtMs, address, port, password, major, settings].join(' ').trim()
}
