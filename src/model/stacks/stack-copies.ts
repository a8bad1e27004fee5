// The names and grants that a stack copy derives from those of its original.
import { listGrantsOfKind } from '../access/access.js'
import type { AssignedTask } from '../tasks/assigned-task.js'

/** Marks the networks of a sealed copy for the nodes, which cannot read the store. */
export const sealedNetworkLabel = 'com.docker.skep.sealed'

export function isSealedTask({ networks }: Pick<AssignedTask, 'networks'>): boolean {
  return networks.some(({ network }) => network.spec.Labels?.[sealedNetworkLabel] !== undefined)
}

/** Returns the copy's name for an object of its original: `staging_db` for `shop_db`. */
export function toCopyName(copy: string, original: string, name: string): string {
  return copy + name.slice(original.length)
}

/** Returns how the names of a stack's previews start: `shop-pr-` for `shop`. */
export function getPreviewPrefix(original: string): string {
  return `${original.replaceAll('_', '-')}-pr-`
}

/** Returns the host name that a copy gets in place of one of its original's, such as `staging.shop.example.org`. */
export function toCopyHost(copy: string, host: string): string {
  return host.replace(/^(\*\.)?/, `$1${copy}.`)
}

/** Returns the grants that a copy inherits. Networks, volumes and ports would reach the original, so it gets none. */
export function deriveGrants(
  copy: string,
  original: string,
  grants: readonly string[] = [],
): readonly string[] {
  const hosts = listGrantsOfKind(grants, 'host').flatMap((host) =>
    host.startsWith(`${copy}.`) ? host : [toCopyHost(copy, host), toCopyHost(copy, host.replace('*.', ''))],
  )
  return [
    ...grants.filter((grant) => /^(secret|config|label)=/.test(grant)),
    ...listGrantsOfKind(grants, 'mount').map((mount) => `mount=${toCopyName(copy, original, mount)}`),
    ...hosts.map((host) => `host=${host}`),
  ]
}
