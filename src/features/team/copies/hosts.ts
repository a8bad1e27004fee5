// Keeps the sites of a stack copy off the host names of its original, and of other stacks.
import { listGrantsOfKind } from '../../../model/access/access.js'
import { listLiveReleases } from '../../../model/services/releases.js'
import { listSitePrefixes, matchesHost } from '../../../model/services/sites.js'
import { getStackName } from '../../../model/stacks/stack.js'
import type { View } from '../../../store/store.js'

/** Lists the host names that a stack's sites have, or may roll back to. */
export function listSiteHosts(view: View, stack: string): readonly string[] {
  const releases = view.services.by('stack', stack).flatMap(listLiveReleases)
  return [...new Set(releases.flatMap(({ spec }) => listSitePrefixes(spec.Labels)).map(({ host }) => host))]
}

/**
 * Returns a test for the host names that a copy must leave to its original. They include the original's grants, because
 * a preview may add a site before the original has it.
 */
export function buildReservedHostTest(view: View, name: string, original: string): (host: string) => boolean {
  const listGranted = (stack: string) => listGrantsOfKind(view.stacks.get(stack)?.grants, 'host')
  const used = [...listSiteHosts(view, original), ...(view.stackCopies.get(name)?.originalHosts ?? [])]
  const granted = listGranted(original).filter(
    (host) => !host.startsWith(`${name}.`) && !listGranted(name).includes(host),
  )
  return (host) =>
    granted.includes(host) || used.some((other) => matchesHost(other, host) || matchesHost(host, other))
}

/**
 * Whether a host name that a copy derives from its own name belongs to a third stack. The copy `api` of a stack at
 * `example.org` would otherwise get `api.example.org`.
 */
export function isHostOfThirdStack(view: View, name: string, original: string, host: string): boolean {
  const isDerived = host.startsWith(`${name}.`) || host.startsWith(`*.${name}.`)
  if (!isDerived) return false
  const isGrantedTo = (stack: string) =>
    listGrantsOfKind(view.stacks.get(stack)?.grants, 'host').includes(host)
  if (isGrantedTo(name) || isGrantedTo(original)) return false

  const isThird = (stack: string | undefined) => stack !== name && stack !== original
  const granted = view.stacks
    .list()
    .filter(({ id }) => isThird(id))
    .flatMap(({ grants }) => listGrantsOfKind(grants, 'host'))
  const served = view.services
    .unsorted()
    .filter((service) => isThird(getStackName(service)))
    .flatMap(({ spec }) => listSitePrefixes(spec.Labels))
    .map((prefix) => prefix.host)
  return [...granted, ...served].some((other) => matchesHost(other, host) || matchesHost(host, other))
}
