import { posix } from 'node:path'
import type { Mapping, Value } from './tree.js'

const propagations = ['rprivate', 'private', 'rshared', 'shared', 'rslave', 'slave']

/**
 * Parses `SOURCE:TARGET:OPTIONS`, `SOURCE:TARGET` or `TARGET`. A source that starts like a path is a bind mount. Any
 * other source is a volume name.
 * @throws {Error} for invalid syntax.
 */
export function parseVolume(text: string): Mapping {
  // Split at colons, except after a Windows drive letter such as `C:`.
  const parts = text.split(/(?<!(?:^|:)[a-z]):/i)
  if (parts.length > 3 || parts.includes('')) throw new Error(`invalid volume ${JSON.stringify(text)}`)
  const [source = '', target = source, options = ''] = parts
  const isPath = parts.length > 1 && /^([./~\\]|[a-z]:)/i.test(source)
  const flags = options.split(',')
  // Later flags override earlier ones.
  const findLastFlag = (choices: readonly string[]) => flags.findLast((flag) => choices.includes(flag))

  const bind: Record<string, Value> = {}
  const selinux = findLastFlag(['z', 'Z'])
  if (selinux !== undefined) bind['selinux'] = selinux
  const propagation = findLastFlag(propagations)
  if (propagation !== undefined) bind['propagation'] = propagation
  if (isPath) bind['create_host_path'] = true

  const mount: Record<string, Value> = { type: isPath ? 'bind' : 'volume' }
  if (parts.length > 1) mount['source'] = source
  mount['target'] = posix.normalize(target).replace(/(.)\/$/, '$1')
  const access = findLastFlag(['ro', 'rw'])
  if (access !== undefined) mount['read_only'] = access === 'ro'
  if (Object.keys(bind).length > 0) mount['bind'] = bind
  if (flags.includes('nocopy')) mount['volume'] = { nocopy: true }
  return mount
}
