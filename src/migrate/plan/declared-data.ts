import { isTemplate, localMountsIn } from '../../model/local-volumes.js'
import { declaredKind, withDeclared } from '../../model/mount-kinds.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { Inventories } from '../protocol.js'
import type { ApiService, SwarmObjects } from '../swarm-objects.js'

/** Returns the writable bind mounts of a replicated service that no label declares. */
function openBinds(spec: ServiceSpec) {
  const mounts = spec.Mode?.Replicated === undefined ? [] : localMountsIn(spec)
  return mounts.filter(({ type, target }) => type === 'bind' && declaredKind(spec, target) === undefined)
}

/** Returns the host paths in which the hosts must look for files. */
export function pathsToExamine({ services }: SwarmObjects): readonly string[] {
  const mounts = services.flatMap(({ Spec }) =>
    Spec.Mode?.Replicated === undefined ? [] : localMountsIn(Spec),
  )
  return [
    ...new Set(mounts.flatMap((mount) => (mount.type === 'bind' && !isTemplate(mount) ? mount.source : []))),
  ]
}

/**
 * Returns a service's spec with `skep.data` for the bind mounts in which a host has files, because they would be scratch
 * otherwise. No host can look at a path with a template, so that counts as data too.
 */
export function declaredSpec({ Spec }: ApiService, inventories: Inventories): ServiceSpec {
  const hasFiles = (source: string) => [...inventories.values()].some(({ paths }) => paths.includes(source))
  const found = openBinds(Spec).filter((mount) => isTemplate(mount) || hasFiles(mount.source))
  return withDeclared(
    Spec,
    'data',
    found.map(({ target }) => target),
  )
}
