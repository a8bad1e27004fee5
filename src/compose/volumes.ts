import { posix } from 'node:path'
import type { Mapping } from './tree.js'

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
  const access = flags.findLast((flag) => flag === 'ro' || flag === 'rw')
  const bind = {
    ...one('selinux', flags, ['z', 'Z']),
    ...one('propagation', flags, propagations),
    ...(isPath ? { create_host_path: true } : {}),
  }
  return {
    type: isPath ? 'bind' : 'volume',
    ...(parts.length > 1 ? { source } : {}),
    target: posix.normalize(target).replace(/(.)\/$/, '$1'),
    ...(access === undefined ? {} : { read_only: access === 'ro' }),
    ...(Object.keys(bind).length === 0 ? {} : { bind }),
    ...(flags.includes('nocopy') ? { volume: { nocopy: true } } : {}),
  }
}

/** Returns `{[key]: flag}` for the last of `flags` that is in `known`, because later flags override earlier ones. */
function one(key: string, flags: readonly string[], known: readonly string[]): Mapping {
  const flag = flags.findLast((item) => known.includes(item))
  return flag === undefined ? {} : { [key]: flag }
}
