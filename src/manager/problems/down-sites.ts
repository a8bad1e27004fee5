// Says what visitors see of the problems of services: which sites are down, and whether Skep will bring them back.
import { groupBy } from '../../env/group-by.js'
import { isOutOfService } from '../../model/nodes/node-absence.js'
import type { Service, Task } from '../../model/objects.js'
import type { ProblemKind } from '../../model/problems/problem-kinds.js'
import { isProxy, isSite, parseRoutes } from '../../model/services/sites.js'
import { getStackName } from '../../model/stacks/stack.js'
import { isServing } from '../../model/tasks/task-predicates.js'
import { argv } from '../../model/text/shell.js'
import { isPassive } from '../../model/services/active-passive.js'
import { findDatabaseMount } from '../../model/volumes/database-mounts.js'
import type { View } from '../../store/schema.js'
import { listRelatedServices } from '../orchestrator/dependencies/related.js'
import { mustComplete } from '../policy/completion.js'
import { findOpenDeployment } from '../policy/deployments.js'
import { isProgress } from './deployments.js'
import { problemId, type Problem, type ProblemFacts, type Remedy, type Warning } from './problem.js'

/** A site that needs a service of which no replica serves. */
interface Outage {
  readonly site: Service
  readonly missing: Service
  readonly cause: Problem
  /** False if the site might work without that service. */
  readonly isCertain: boolean
}

/**
 * Returns one problem for each site that the open problems take down. It is blocked by its cause, and ends when a user
 * acknowledges that.
 * @param recoveries see `Findings`.
 */
export function findDownSites(
  facts: ProblemFacts,
  open: readonly Problem[],
  recoveries: readonly Warning[],
): readonly Problem[] {
  const outages = open.flatMap((problem) => listOutages(facts, problem))
  return [...groupBy(outages, ({ site }) => site.id).values()].flatMap((ofSite) => {
    // The services that wait for a dead node decide how long the outage lasts. Others just start elsewhere.
    const waiting = ofSite.filter(({ cause }) => cause.blockedBy !== undefined)
    return describeOutages(waiting.length > 0 ? waiting : ofSite, recoveries) ?? []
  })
}

/** The kinds of problems that a service has while none of its replicas serves. */
const outageCauses: readonly ProblemKind[] = ['service', 'deployment', 'unprotected']

function listOutages(facts: ProblemFacts, cause: Problem): readonly Outage[] {
  const { view } = facts
  if (!outageCauses.includes(cause.kind)) return []
  const [missing] = view.services.by('name', cause.services[0]?.toLowerCase())
  if (missing === undefined || !isUnavailable(view, missing)) return []
  // A service that has yet to start for the first time takes nothing down. An update is no such excuse.
  const isStarting = cause.kind === 'unprotected' || isProgress(facts, cause)
  if (isStarting && isBeingCreated(view, missing)) return []
  return listSitesNeeding(view, missing).map((need) => ({ ...need, missing, cause }))
}

/** Whether the deployment that has created the service is still running. */
function isBeingCreated(view: View, service: Service): boolean {
  const deployment = findOpenDeployment(view, getStackName(service))
  return deployment?.attempt.state === 'running' && service.createdAtMs >= deployment.setAtMs
}

/** Says which services and sites go down if these tasks stop, and their successors have to wait. */
export function forecastOutage(view: View, lost: readonly Task[]): string | undefined {
  const lostIds = new Set(lost.map(({ id }) => id))
  const services = new Set(lost.flatMap(({ serviceId }) => view.services.get(serviceId) ?? []))
  const missing = [...services].filter(
    (service) => !isUnavailable(view, service) && isUnavailable(view, service, lostIds),
  )
  if (missing.length === 0) return undefined

  const losesProxy =
    missing.some(({ spec }) => isProxy(spec.Labels)) &&
    view.services.by('http', 'proxy').every((proxy) => isUnavailable(view, proxy, lostIds))
  const needs = losesProxy
    ? view.services
        .by('http', 'site')
        .filter(isWantedSite)
        .map((site) => ({ site, isCertain: true }))
    : missing.flatMap((service) => listSitesNeeding(view, service))
  const certain = new Set(needs.filter(({ isCertain }) => isCertain).map(({ site }) => formatAddress(site)))
  const likely = new Set(needs.map(({ site }) => formatAddress(site)).filter((name) => !certain.has(name)))
  const list = (names: Iterable<string>) => [...names].sort().join(', ')
  const sentences = [
    certain.size > 0 && `${list(certain)} will be down.`,
    likely.size > 0 && `${list(likely)} may be down.`,
    `No replica of ${list(missing.map(({ spec }) => spec.Name))} will run.`,
  ]
  return sentences.filter(Boolean).join(' ')
}

function listSitesNeeding(view: View, missing: Service): readonly Pick<Outage, 'site' | 'isCertain'>[] {
  const stack = getStackName(missing)
  const neighbours = stack === undefined ? [missing] : view.services.by('stack', stack)
  const dependents = listRelatedServices(view, [missing], 'dependents', ({ required }) => required)
  // Many files have no `depends_on`, and a site seldom works without the database of its stack.
  const isDatabase = view.tasks.by('service', missing.id).some((task) => findDatabaseMount(task))
  return neighbours.filter(isWantedSite).flatMap((site) => {
    const isDependent = dependents.includes(site)
    if (site !== missing && !isDependent && !isDatabase) return []
    return { site, isCertain: site === missing || (isDependent && isDatabase) }
  })
}

/** Whether a service should serve all the time, and none of its tasks does, apart from those in `lostIds`. */
function isUnavailable(view: View, service: Service, lostIds?: ReadonlySet<string>): boolean {
  if (service.cron !== undefined || mustComplete(view, service)) return false
  return !view.tasks
    .by('service', service.id)
    .filter((task) => !isPassive(task) || task.replicaRole === 'in-sync')
    .some((task) => isServing(task) && !lostIds?.has(task.id) && !isOutOfService(view.nodes.get(task.nodeId)))
}

function isWantedSite({ spec, isStopped }: Service): boolean {
  return isSite(spec.Labels) && !isStopped && spec.Mode?.Replicated?.Replicas !== 0
}

function formatAddress({ spec }: Service): string {
  const [route] = parseRoutes(spec.Labels)
  return route === undefined ? spec.Name : route.host + route.path
}

/** @param outages those of one site, with a service's dependencies before the service itself. */
function describeOutages(outages: readonly Outage[], recoveries: readonly Warning[]): Problem | undefined {
  const main = outages.find(({ isCertain }) => isCertain) ?? outages[0]
  if (main === undefined) return undefined
  const { site, cause, isCertain } = main
  const names = outages.map(({ missing }) => missing.spec.Name)
  return {
    id: problemId('site-down', site.id),
    kind: 'site-down',
    text: `${formatAddress(site)} ${isCertain ? 'is' : 'may be'} down`,
    remedies: [describeNextStep(names, recoveries)],
    services: [...new Set([...names, site.spec.Name])],
    blockedBy: cause.blockedBy ?? cause.id,
  }
}

/** Says what Skep will do, if that brings back all the missing services. Otherwise, names one that needs a person. */
function describeNextStep(names: readonly string[], recoveries: readonly Warning[]): Remedy {
  const planned = recoveries.filter(({ services }) => services.some((name) => names.includes(name)))
  const stuck = names.find((name) => !planned.some(({ services }) => services.includes(name)))
  if (stuck === undefined) return { text: planned.map(({ text }) => `${text}.`).join(' ') }
  return { text: 'See why its service does not run.', command: argv('skep status', stuck) }
}
