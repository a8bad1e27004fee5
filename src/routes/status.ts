import type { FastifyInstance } from 'fastify'
import type { Env } from '../env/env.js'
import { getOrInsert } from '../env/maps.js'
import { findService } from '../manager/control/lookup.js'
import { judgeService } from '../manager/deployments/service-verdict.js'
import { findFirstFailure } from '../manager/orchestrator/restart-policy.js'
import type { Problems } from '../manager/problems/index.js'
import type { Problem, ProblemFacts } from '../manager/problems/problem.js'
import { clusterVersion, type VersionView } from '../model/cluster/cluster-version.js'
import { hasCode, notFound } from '../model/errors.js'
import type { Build, NodeState, Service } from '../model/objects.js'
import { listDataTargets } from '../model/volumes/service-data.js'
import type { SiteState } from '../model/services/sites.js'
import { getStackName } from '../model/stacks/stack.js'
import { hasHealthCheck } from '../model/tasks/task-predicates.js'
import { formatTime } from '../model/text/time.js'
import {
  isSettled,
  computeServiceState,
  serviceStateNames,
  getDisplayedState,
  unknownState,
  type ServiceState,
} from '../manager/orchestrator/status/service-state.js'
import { findStage } from '../manager/orchestrator/status/stage.js'
import { currentRevision } from '../manager/releases/revisions.js'
import { formatCount } from '../model/text/units.js'
import type { View } from '../store/store.js'
import type { RequestAccess } from './access/request-access.js'
import type { ManagerReader } from './backend.js'
import type { RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { countManagers, type ManagerCount } from './manager-count.js'
import type { SiteResponse } from './schema/sites.js'
import { statusOperations as operations } from './schema/status.js'
import type { SwarmState } from './schema/types.js'
import { describeCronState } from './services/cron.js'
import { revisionEntries } from './services/history.js'
import { serve } from './serve.js'
import { toOutcome } from '../model/stacks/deployment.js'

/** Loaded on first use, because only managers need this code. */
const loadProblems = () => import('../manager/problems/index.js')

/** The routes behind `skep status`. They work on any manager, and the status itself even without a leader. */
export function registerStatusRoutes(app: FastifyInstance, { backend, env }: RouteContext): void {
  serve(app, operations.status, async ({ access, query }, reply) => {
    const { manager, hasLeader } = await getLastKnownManager(access)
    const { view } = manager
    const { name = '' } = query
    const versions = groupNodeVersions(view)
    const facts = collectProblemFacts(env, manager, hasLeader)
    const services = selectServices(view, name)
    const {
      addRemedyRoles,
      findProblems,
      describeTunnel,
      getConfirmedPhase,
      getScope,
      listAwaitedInactiveNodes,
    } = await loadProblems()
    let problems = findProblems(facts, name === '' ? undefined : getScope(view, name, services))
    const portProblem = name === '' ? backend.userPortProblem?.() : undefined
    if (portProblem !== undefined)
      problems = { ...problems, warnings: [{ text: portProblem, services: [] }, ...problems.warnings] }
    const store = { view: facts.wholeView ?? view, clock: manager.clock }
    const states = describeServices(env, facts, services, name !== '').map((state) => {
      const service = isSettled(state) ? undefined : store.view.services.get(state.serviceId)
      const awaitedNodeIds = service === undefined ? [] : listAwaitedInactiveNodes(store, service)
      return awaitedNodeIds.length === 0 ? state : { ...state, awaitedNodeIds }
    })
    const drills = facts.parts.flatMap((part) => part.drillStatus?.(view, services, env.nowMs()) ?? [])
    const standbys = services.flatMap((service) =>
      facts.parts.flatMap((part) => part.standbyStatus?.(facts, service) ?? []),
    )
    const managers = countManagers(manager)
    const downNodes = listNodes(view, 'down')
    const disconnectedNodes = listNodes(view, 'disconnected')

    const summary = [
      ...describeProblemCounts(problems),
      summarise(states, problems.open, { hasLeader, downNodes, disconnectedNodes }),
    ]
    // Only a leader knows which managers respond.
    if (hasLeader && view.nodes.list().length > 1) summary.push(managersText(managers))
    summary.push(...mixedVersionsText(versions))

    return sendJson(reply, {
      converged: problems.open.length === 0,
      summary: summary.join(' · '),
      problems: problems.open.map((problem) => addRemedyRoles(view, problem)),
      acknowledged: problems.acknowledged.map(({ acknowledgedAtMs, ...problem }) => ({
        ...addRemedyRoles(view, problem),
        acknowledgedAt: formatTime(acknowledgedAtMs),
      })),
      warnings: problems.warnings,
      hasLeader,
      managers,
      downNodes,
      disconnectedNodes,
      services: states,
      versions,
      encryption: getConfirmedPhase(view),
      tunnel: describeTunnel(view),
      ...(drills.length > 0 && { drills }),
      ...(standbys.length > 0 && { standbys }),
    })
  })
  serve(app, operations.acknowledge, async ({ access, params: { id } }, reply) => {
    const manager = await access.manager()
    const { findProblems } = await loadProblems()
    const { open, acknowledged } = findProblems(collectProblemFacts(env, manager, true))
    const problem = [...open, ...acknowledged].find((other) => other.id === id)
    if (problem === undefined) {
      throw notFound('problem', id, `problem ${id} not found: 'skep status' lists the current problems`)
    }
    const { kind, text, remedies, services } = problem
    await manager.control.acknowledgeProblem({ id, services })
    return sendJson(reply, { id, kind, text, remedies, services })
  })
}

/** Describes services, the worst first. @param isNamed whether the request names a service or a stack. */
export function describeServices(
  env: Env,
  facts: ProblemFacts,
  services: readonly Service[],
  isNamed: boolean,
) {
  const { view, nowMs } = facts
  const describeFully = (service: Service) => {
    const state = computeServiceState(view, service, nowMs)
    // Compute the stage and outcome only if the request names a service or stack. It is too slow for a whole swarm.
    const progress = isNamed && {
      stage: findStage(view, service, nowMs),
      outcome: toOutcome(judgeService(view, service, nowMs).state),
    }
    const dataMounts = isNamed ? listDataTargets(service.spec) : []
    const cron = describeCronState(service, env.nowMs())
    const sites = facts.parts.flatMap((part) => part.siteStates?.(facts, service) ?? []).map(describeSite)
    return {
      ...describe(view, service, getDisplayedState(service, state)),
      ...progress,
      ...((isNamed || state.state === 'failing') && describeFirstFailure(view, service)),
      ...(dataMounts.length > 0 && { dataMounts }),
      ...(cron && { cron }),
      ...(sites.length > 0 && { sites }),
    }
  }
  return services
    .map((service): ReturnType<typeof describeFully> => {
      try {
        return describeFully(service)
      } catch (err) {
        env.log.error({ service: service.id, err }, 'could not describe a service in the status')
        return {
          ...identify(view, service),
          ...unknownState,
          ...(isNamed && { stage: 'failed' }),
        }
      }
    })
    .sort(worstFirst)
}

export function collectProblemFacts(
  env: Env,
  manager: ManagerReader & Pick<ProblemFacts, 'wholeView'>,
  hasLeader: boolean,
): ProblemFacts {
  const { view, wholeView = view, clock, parts } = manager
  return {
    parts,
    view,
    wholeView,
    nowMs: clock.nowMs(),
    unixMs: env.nowMs(),
    hasLeader,
    managerStatus: (node) => manager.managerStatus(node),
  }
}

function describeProblemCounts({ open, acknowledged, warnings }: Problems): readonly string[] {
  const texts: string[] = []
  if (open.length > 0) texts.push(formatCount(open.length, 'problem'))
  if (acknowledged.length > 0) texts.push(`${acknowledged.length} acknowledged`)
  if (warnings.length > 0) texts.push(formatCount(warnings.length, 'warning'))
  return texts
}

/**
 * Returns the manager backend, even if the swarm has no leader. In that case its state may be stale.
 * @throws {SwarmError} on a worker or a locked node.
 */
async function getLastKnownManager(
  access: RequestAccess,
): Promise<{ manager: ManagerReader; hasLeader: boolean }> {
  try {
    return { manager: await access.manager(), hasLeader: true }
  } catch (error) {
    const manager = access.localManager()
    const hasNoLeader = hasCode(error, 'Unknown')
    if (manager === undefined || !hasNoLeader) throw error
    return { manager, hasLeader: false }
  }
}

/** @throws {SwarmError} NotFound when neither a service nor a stack has that name. */
export function selectServices(view: View, name: string): readonly Service[] {
  if (name === '') return view.services.list()
  const stack = view.services.by('stack', name)
  return stack.length > 0 ? stack : [findService(view, name)]
}

function identify(view: View, service: Service) {
  const stack = getStackName(service)
  return {
    serviceId: service.id,
    serviceName: service.spec.Name,
    ...(stack !== undefined && { stackName: stack }),
    revision: currentRevision(view, service).number,
  }
}

function describe(view: View, service: Service, state: ServiceState) {
  const { verdict } = service.updateStatus ?? {}
  const lastChange = isSettled(state) ? undefined : describeLastChange(view, service)
  return {
    ...identify(view, service),
    ...state,
    ...(hasHealthCheck({ spec: service.spec.TaskTemplate ?? {} }) && { hasHealthCheck: true }),
    ...(verdict !== undefined && { canary: verdict }),
    ...(lastChange !== undefined && { lastChange }),
  }
}

function describeLastChange(view: View, service: Service) {
  const [last] = revisionEntries(view, service)
  if (last === undefined) return undefined
  const { number, setAtMs, cause, changes } = last
  return { revision: number, setAt: formatTime(setAtMs), ...(cause !== undefined && { cause }), changes }
}

function describeFirstFailure(view: View, service: Service) {
  const task = findFirstFailure(view.tasks.by('service', service.id))
  if (task === undefined) return {}
  const { id: taskId, status, lastLines = [] } = task
  return {
    firstFailure: { taskId, endedAt: formatTime(status.timestampMs), error: status.err ?? '', lastLines },
  }
}

function describeSite({
  url,
  redirectTo,
  tasks,
  errorStatus,
  certificate,
  expiresAtMs,
  failure,
}: SiteState): SiteResponse {
  return {
    url,
    ...(redirectTo !== undefined && { redirectTo }),
    tasks,
    ...(errorStatus !== undefined && { errorStatus }),
    certificate,
    ...(expiresAtMs !== undefined && { expiresAt: formatTime(expiresAtMs) }),
    ...(failure && { cause: failure.cause, reason: failure.text }),
  }
}

type Described = ReturnType<typeof describe>

function worstFirst(a: Described, b: Described): number {
  const rank = ({ state }: Described) => serviceStateNames.indexOf(state)
  return rank(b) - rank(a) || (a.serviceName < b.serviceName ? -1 : 1)
}

function listNodes(view: View, state: NodeState) {
  return view.nodes
    .list()
    .filter(({ status }) => status.state === state)
    .map(({ id, description }) => ({ nodeId: id, hostname: description?.Hostname ?? '' }))
}

/** The maximum number of nodes that the status summary lists by name. Beyond that, it shows only a count. */
const namedNodes = 3

function summarise(
  states: readonly Described[],
  problems: readonly Problem[],
  {
    hasLeader,
    downNodes,
    disconnectedNodes,
  }: Pick<SwarmState, 'hasLeader' | 'downNodes' | 'disconnectedNodes'>,
): string {
  const troubled = new Set(problems.flatMap(({ services }) => services))
  const healthy = states.filter(
    (state) => isSettled(state) && state.state !== 'stopped' && !troubled.has(state.serviceName),
  )
  const texts: string[] = []
  if (!hasLeader) texts.push('the swarm has no leader, and accepts no changes')
  texts.push(states.length === 0 ? 'no services' : `${healthy.length} of ${states.length} services healthy`)
  // Count the services in each of the other states, the worst state first.
  for (const name of serviceStateNames.toReversed()) {
    if (name !== 'stopped' && isSettled({ state: name })) continue
    const count = states.filter(({ state }) => state === name).length
    if (count > 0) texts.push(`${count} ${name}`)
  }
  texts.push(...nodeTexts(downNodes, 'down'), ...nodeTexts(disconnectedNodes, 'disconnected'))
  return texts.join(' · ')
}

function nodeTexts(nodes: SwarmState['downNodes'], state: NodeState): readonly string[] {
  if (nodes.length > namedNodes) return [`${nodes.length} nodes are ${state}`]
  return nodes.map(({ hostname, nodeId }) => `node ${hostname === '' ? nodeId : hostname} is ${state}`)
}

const managersText = ({ reachable, total, spare, bucketVote }: ManagerCount) =>
  `managers ${reachable} of ${total}${bucketVote === 'ready' ? ' and the bucket' : ''}, can lose ${spare <= 0 ? 'none' : spare}`

export type Versions = SwarmState['versions']

/** Groups the nodes by their skepd build. Omits nodes that have never connected. */
function groupNodeVersions(view: VersionView): Versions {
  const groups = new Map<string, Build & { readonly hostnames: string[] }>()
  for (const { id, build, description } of view.nodes.list()) {
    if (build === undefined) continue
    const key = `${build.clusterVersion} ${build.release}`
    const group = getOrInsert(groups, key, () => ({ ...build, hostnames: [] }))
    group.hostnames.push(description?.Hostname ?? id)
  }
  for (const { hostnames } of groups.values()) hostnames.sort()
  const oldestFirst = [...groups].sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
  const builds = oldestFirst.map(([, group]) => group)
  return { clusterVersion: clusterVersion(view), builds }
}

/** Describes mixed versions for the summary of `skep status`. Empty if all nodes run the same skepd. */
function mixedVersionsText({ clusterVersion, builds }: Versions): readonly string[] {
  if (builds.length <= 1) return []
  const groups = builds.map(({ release, clusterVersion: supported, hostnames }) => {
    const nodes = hostnames.length > namedNodes ? `${hostnames.length} nodes` : hostnames.join(', ')
    return `${release} (supports ${supported}) on ${nodes}`
  })
  return [`mixed versions at cluster version ${clusterVersion}: ${groups.join('; ')}`]
}
