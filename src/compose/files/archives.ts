import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import { isWithin } from '../../model/local-volumes.js'
import { packFiles, type ShippedEntry } from '../../model/shipped-files.js'
import type { SecretSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stack.js'
import { mountsOf, type ProjectBind } from './binds.js'

/** Compressed bytes. One archive must fit into a secret, and all of a stack into one entry of the Raft log. */
export const archiveLimits = { one: 500_000, all: 750_000 } as const

const longestName = 55
const empty = { mode: 0o755, uid: 0, gid: 0, data: Buffer.alloc(0) }

/**
 * The secret that carries the files of a mount. Mounts with the same content get the same name.
 * @param others the project's mounts.
 */
export function toArchive(stack: string, bind: ProjectBind, others: readonly ProjectBind[]): SecretSpec {
  const { content, name } = bind
  const own: readonly ShippedEntry[] =
    content.kind === 'entries' ? content.entries : [{ ...empty, path: '.', kind: 'folder' }]
  const added = mountPoints(bind, others).filter(({ path }) => !own.some((entry) => entry.path === path))
  const identity = [name, ...added.map(({ path }) => path)].join('\0')
  return {
    Name: nameFor(stack, posix.basename(name), identity),
    Labels: { [stackLabel]: stack },
    Data: packFiles([...own, ...added]).toString('base64'),
  }
}

/** `PREFIX_TEXT-HASH`, valid for a secret or a volume. Different identities give different names. */
export function nameFor(prefix: string, text: string, identity: string): string {
  const hash = createHash('sha256').update(identity).digest('hex').slice(0, 6)
  const readable = text
    .replace(/[^\w.-]+/g, '-')
    .slice(0, Math.max(0, longestName - prefix.length - hash.length - 2))
  return `${prefix}_${readable}-${hash}`
}

/** The engine cannot create the places of other mounts inside a read-only folder, so the archive must have them. */
function mountPoints(
  { service, target }: ProjectBind,
  others: readonly ProjectBind[],
): readonly ShippedEntry[] {
  const { Secrets = [], Configs = [] } = service.TaskTemplate?.ContainerSpec ?? {}
  const isFile = ({ content }: ProjectBind) =>
    content.kind === 'entries' && content.entries[0]?.kind === 'file'
  const files = [
    ...Secrets.map(({ File }) => posix.resolve('/run/secrets', File?.Name ?? '')),
    ...Configs.map(({ File }) => posix.resolve('/', File?.Name ?? '')),
    ...others.filter((other) => other.service === service && isFile(other)).map((other) => other.target),
  ]
  const points = new Map<string, ShippedEntry>()
  for (const inner of [...files, ...mountsOf(service).map(({ Target = '' }) => Target)]) {
    if (!isWithin(inner, target) || isWithin(target, inner)) continue
    const names = posix.relative(target, inner).split('/')
    for (let depth = 1; depth <= names.length; depth++) {
      const path = `./${names.slice(0, depth).join('/')}`
      const kind = depth === names.length && files.includes(inner) ? 'file' : 'folder'
      points.set(path, { ...empty, path, kind })
    }
  }
  return [...points.values()]
}
