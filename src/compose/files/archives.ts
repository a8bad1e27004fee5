// Skep sends small read-only bind mounts, such as `./nginx.conf:/etc/nginx/nginx.conf:ro`, to the nodes as archives
// inside secrets. This file builds those secrets.
import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import {
  emptyDirectory,
  packFiles,
  withMountPoints,
  type ShippedEntry,
} from '../../model/stacks/shipped-files.js'
import type { SecretSpec, ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stacks/stack.js'
import { getMounts, type ProjectBind } from './binds.js'
import { getOrInsert } from '../../env/maps.js'
import { memoize } from '../../env/memoize.js'

/**
 * Size limits, in bytes after compression, for the archives that carry project files to the nodes. Each archive must
 * fit in a secret, and all archives of a stack must fit in one Raft entry.
 */
export const archiveLimits = { one: 500_000, all: 750_000 } as const

const longestName = 55

/** The archives of the same files, by their mount points. Compression is slow, and many services may mount them. */
const archivesOf = memoize((_files: readonly ShippedEntry[]) => new Map<string, string>())

/**
 * Packs a bind mount's files into an archive, and returns a secret that holds it. Mounts of the same source normally
 * get the same secret name. The archive also contains the mount points of any nested mounts, so if those differ, so
 * does the name.
 * @param others all of the project's bind mounts.
 */
export function toArchive(stack: string, bind: ProjectBind, others: readonly ProjectBind[]): SecretSpec {
  const { content, name, service, target } = bind
  const own = content.kind === 'entries' ? content.entries : [emptyDirectory]
  const files = fileTargets(service, others)
  const points = getMounts(service).map(({ Target = '' }) => Target)
  const entries = withMountPoints(own, target, points, files)
  const identity = [name, ...entries.slice(own.length).map(({ path }) => path)].join('\0')
  return {
    Name: buildHashedName(stack, posix.basename(name), identity),
    Labels: { [stackLabel]: stack },
    Data: getOrInsert(archivesOf(own), JSON.stringify(entries.slice(own.length)), () =>
      packFiles(entries).toString('base64'),
    ),
  }
}

/** Returns `PREFIX_TEXT-HASH`, a valid name for a secret or a volume. The hash is computed from `identity`. */
export function buildHashedName(prefix: string, text: string, identity: string): string {
  const hash = createHash('sha256').update(identity).digest('hex').slice(0, 6)
  const readable = text
    .replace(/[^\w.-]+/g, '-')
    .slice(0, Math.max(0, longestName - prefix.length - hash.length - 2))
  return `${prefix}_${readable}-${hash}`
}

/** Returns the container paths at which the service mounts single files: secrets, configs and file bind mounts. */
function fileTargets(service: ServiceSpec, others: readonly ProjectBind[]): readonly string[] {
  const { Secrets = [], Configs = [] } = service.TaskTemplate?.ContainerSpec ?? {}
  const isFile = ({ content }: ProjectBind) =>
    content.kind === 'entries' && content.entries[0]?.kind === 'file'
  return [
    ...Secrets.map(({ File }) => posix.resolve('/run/secrets', File?.Name ?? '')),
    ...Configs.map(({ File }) => posix.resolve('/', File?.Name ?? '')),
    ...others.filter((other) => other.service === service && isFile(other)).map((other) => other.target),
  ]
}
