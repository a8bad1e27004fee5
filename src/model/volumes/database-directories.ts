// What Skep knows about common databases: where they keep their files, and how their servers start.
import { posix } from 'node:path'
import { memoize } from '../../env/memoize.js'
import { parseImageReference } from '../images/image-reference.js'
import type { ContainerSpec } from '../spec/index.js'
import { isWithin } from './local-volumes.js'

const home = '/((var/lib|bitnami)/(postgresql|pgsql|mysql|mariadb|mongodb|clickhouse)|data/db)'
const databaseDirectory = new RegExp(`^${home}(/|$)`)
/** Excludes the subdirectories that servers may share, such as an archive of logs. */
const serverDirectory = new RegExp(`^(${home}(/[\\d.]+)?(/(data|docker|main))?(/pgdata)?|/bitnami)$`)
const dumpDirectory = new RegExp(`^${home}/(backup|dump|archive)s?(/|$)`)
/** Other programs mount these paths too, so they count only with the image of a database. */
const parentDirectory = /^\/(var|var\/lib|data|bitnami)$/
const serverImage =
  /(^|\/)(postgres(ql)?|postgis|pgvector|timescaledb(-ha)?|mysql(-server)?|mariadb|percona(-server)?|mongo(db)?|clickhouse(-server)?)$/
const serverProgram = /(^|\/)(postgres|mysqld|mariadbd|mongod|clickhouse-server)$/

/**
 * Whether the common images of a database keep their files at this path. Such images run their init scripts only if
 * they find no database there, and open their port only afterwards. So a first start that fails halfway leaves a
 * half-initialized database, which Skep must detect.
 */
export const isDatabaseDirectory = (target: string): boolean => databaseDirectory.test(target)

/** Whether a mount at `target` has a database's files: all of them, or a part. */
export function holdsDatabase(container: ContainerSpec | undefined, target: string): boolean {
  if (isDatabaseDirectory(target)) return true
  if (container === undefined) return false
  const configured = findConfiguredDirectory(container)
  if (configured !== undefined) return isWithin(configured, target) || isWithin(target, configured)
  return parentDirectory.test(target) && hasServerImage(container)
}

/** Whether `target` is a customary place for dumps, below a database's home but apart from its files. */
export function isDumpDirectory(container: ContainerSpec, target: string): boolean {
  return dumpDirectory.test(target) && !isWithin(findConfiguredDirectory(container) ?? '/', target)
}

/** Returns the path of the mount that has the directory on which a container's database server would run. */
export function findServerTarget(container: ContainerSpec, targets: readonly string[]): string | undefined {
  const configured = findConfiguredDirectory(container)
  const candidates = targets.filter((target) =>
    configured === undefined
      ? serverDirectory.test(target) && holdsDatabase(container, target)
      : isWithin(configured, target),
  )
  // An inner mount hides that part of an outer one.
  return candidates.toSorted((a, b) => b.length - a.length)[0]
}

/** Returns the directory that `PGDATA`, `--datadir` or `--dbpath` gives the server. It may have placeholders. */
export const findConfiguredDirectory = memoize(
  ({ Env = [], Command = [], Args = [] }: ContainerSpec): string | undefined => {
    const words = [...Command, ...Args].flatMap((word) => word.split(/^(--datadir|--dbpath)=/))
    const option = words.findLastIndex((word) => word === '--datadir' || word === '--dbpath')
    const variable = Env.findLast((entry) => entry.startsWith('PGDATA='))?.slice('PGDATA='.length)
    const path = option === -1 ? variable : words[option + 1]
    return path?.startsWith('/') ? posix.resolve(path) : undefined
  },
)

/** Whether a container is known to run a database's server. A script or an unknown image may run one too. */
export function runsDatabaseServer(container: ContainerSpec = {}): boolean {
  const { Command = [], Args = [] } = container
  const [program = '-'] = [...Command, ...Args]
  // The entrypoints of these images pass options on to their server.
  return serverProgram.test(program) || (program.startsWith('-') && hasServerImage(container))
}

function hasServerImage({ Image = '' }: ContainerSpec): boolean {
  return serverImage.test(parseImageReference(Image)?.path ?? '')
}
