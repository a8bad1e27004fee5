// Estimates how much memory a site's routes take in Traefik, and refuses a spec that would need too much. Each proxy
// loads the routes of all stacks, and a short label can expand to megabytes there.
import { groupBy } from '../../../env/group-by.js'
import { readSecretCertificate } from '../../../manager/policy/certificate-secret.js'
import { readValidLabel } from '../../../model/labels/index.js'
import type { Service } from '../../../model/objects.js'
import { errorWithRemedies, otherStep } from '../../../model/problems/remedies.js'
import { isGlobal } from '../../../model/services/service-mode.js'
import { argv } from '../../../model/text/shell.js'
import {
  defaultProxyMemoryBytes,
  isSamePrefix,
  listSitePrefixes,
  getTlsSecret,
  toWildcard,
  type UrlPrefix,
} from '../../../model/services/sites.js'
import type { ServiceSpec, WithName } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { formatBytes } from '../../../model/text/units.js'
import type { View } from '../../../store/store.js'
import { listNodeAddresses, listTrustedSubnets, withoutNodes } from './site-clients.js'
import { getNewestAccessRules } from './access-rules.js'

/**
 * The fractions of a proxy's memory that the routes of one stack, and of all stacks, may take. The rest is for
 * requests.
 */
const fractions = { stack: 1 / 4, swarm: 3 / 4 }

/**
 * The bytes that Traefik needs for each of these items while it reloads, measured with 3.7.1. It keeps a separate copy
 * of most items for each router.
 */
const bytesPer = {
  router: 30_000,
  task: 2000,
  listItem: 250,
  trustedSubnet: 1200,
  character: 30,
  protectedCharacter: 22_000,
}

interface Footprint {
  readonly bytes: number
  readonly prefixes: readonly UrlPrefix[]
  readonly isProtected: boolean
}

const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0)
/** The memory of the routers that refuse other spellings of a protected path, such as `/ADMIN` for `/admin`. */
const spellingBytes = ({ path }: UrlPrefix) => 4 * bytesPer.router + path.length * bytesPer.protectedCharacter

/**
 * Returns a function that estimates a site's memory in a proxy, from the routers that `../worker/site-config.ts`
 * creates.
 */
export function createFootprintEstimator(view: View): (site: Service) => Footprint {
  const nodes = listNodeAddresses(view)
  const nodeCount = view.nodes.unsorted().length
  const trusted = withoutNodes(listTrustedSubnets(view), nodes).length
  return (site) => {
    const { Labels, Mode: mode } = site.spec
    const { allow, users } = getNewestAccessRules(view, site)
    const prefixes = listSitePrefixes(Labels)
    const isProtected = (allow ?? users) !== undefined
    const tasks = isGlobal(site.spec)
      ? nodeCount
      : (mode?.Replicated?.Replicas ?? mode?.ReplicatedJob?.MaxConcurrent ?? 1)
    const listItems =
      (allow ? withoutNodes(allow, nodes).length : 0) + (typeof users === 'object' ? users.length : 0)
    const isSticky = trusted > 0 && readValidLabel(Labels, 'skep.lb') === 'sourcehash'
    // Each kind of client (direct, or behind a load balancer) has a router on port 80 and one on 443. A site with
    // passwords has a second pair for logins. Probes have one router.
    const pairs = users === undefined ? 1 : 2
    const toAllTasks = 1 + 2 * pairs * (isProtected && trusted > 0 ? 2 : 1)
    const toOneTask = isSticky ? 2 * pairs * tasks : 0
    const ofLists =
      listItems * bytesPer.listItem + (isProtected || isSticky ? trusted * bytesPer.trustedSubnet : 0)
    const ofPrefix = (prefix: UrlPrefix) => {
      const name = (prefix.host + prefix.path).length * bytesPer.character
      const router = bytesPer.router + name
      const challenge = 2 * router
      if (prefix.redirectTo !== undefined) return challenge + 2 * router
      return (
        challenge +
        toAllTasks * (router + ofLists + tasks * (bytesPer.task + name)) +
        // A sticky router counts twice, because its pattern for client addresses takes as much memory as a router.
        toOneTask * (2 * router + ofLists) +
        (isProtected ? spellingBytes(prefix) : 0)
      )
    }
    const secret = getTlsSecret(Labels)
    const certificate = secret && readSecretCertificate(view, secret)
    const ofChain = typeof certificate === 'object' ? certificate.chainPem.length * bytesPer.character : 0
    return { bytes: sum(prefixes.map(ofPrefix)) + ofChain, prefixes, isProtected }
  }
}

/**
 * Sums the sites' memory. If a wildcard site such as `*.example.org/admin` is protected, each matching exact host name
 * needs routers that block that path too, so these are added.
 */
export function totalBytes(sites: readonly Footprint[]): number {
  const names = groupBy(
    new Set(sites.flatMap(({ prefixes }) => prefixes.map(({ host }) => host))),
    toWildcard,
  )
  const protectedPrefixes = sites.flatMap(({ isProtected, prefixes }) => (isProtected ? prefixes : []))
  const repeats = ({ host, path }: UrlPrefix) => (path === '' ? 0 : (names.get(host)?.length ?? 1) - 1)
  return (
    sum(sites.map(({ bytes }) => bytes)) +
    sum(protectedPrefixes.map((prefix) => repeats(prefix) * spellingBytes(prefix)))
  )
}

/**
 * Checks that the proxies have enough memory for a site. A site that does not grow always passes.
 * @param specsOf lists the specs that another service has, or may roll back to.
 * @throws {SwarmError} InvalidArgument.
 */
export function checkProxyMemory(
  view: View,
  site: Service,
  before: ServiceSpec,
  specsOf: (other: Service) => readonly WithName<ServiceSpec>[],
): void {
  const footprintOf = createFootprintEstimator(view)
  const own = footprintOf(site)
  if (isWithin(own, footprintOf({ ...site, spec: { ...before, Name: site.spec.Name } }))) return
  const findLargest = (other: Service) =>
    specsOf(other)
      .map((spec) => footprintOf({ ...other, spec }))
      .sort((a, b) => b.bytes - a.bytes)
      .slice(0, 1)
  const limits = view.services
    .by('http', 'proxy')
    .flatMap(({ spec }) => spec.TaskTemplate?.Resources?.Limits?.MemoryBytes || [])
  const memory = limits.length === 0 ? defaultProxyMemoryBytes : Math.min(...limits)
  const check = (whose: string, others: readonly Service[], fraction: number) => {
    const bytes = totalBytes([own, ...others.flatMap(findLargest)])
    if (bytes > fraction * memory)
      throw errorWithRemedies(
        'InvalidArgument',
      )`the sites ${whose} would take ${formatBytes(bytes)} of each proxy's memory, and may take ${formatBytes(fraction * memory)}: use fewer routes or replicas, or shorter protected paths. To make room, an administrator can ${otherStep('give the proxy more memory', argv('skep http on --memory SIZE'))}`
  }
  const stack = getStackName(site)
  const others = view.services.unsorted().filter(({ id }) => id !== site.id)
  const ofStack = others.filter((other) => getStackName(other) === stack)
  check(stack === undefined ? 'without a stack' : `of stack ${stack}`, ofStack, fractions.stack)
  check('of all stacks', others, fractions.swarm)
}

const isWithin = (next: Footprint, last: Footprint) =>
  next.bytes <= last.bytes &&
  (last.isProtected || !next.isProtected) &&
  next.prefixes.every((prefix) => last.prefixes.some((known) => isSamePrefix(known, prefix)))
