import { groupBy } from '../../env/group-by.js'
import { getCluster } from '../../model/cluster/cluster-of.js'
import { errorText } from '../../model/errors.js'
import type { Service } from '../../model/objects.js'
import { problemKinds } from '../../model/problems/problem-kinds.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/schema.js'
import { listRelatedServices } from '../orchestrator/dependencies/related.js'
import { findOpenDeployment, type Attempted } from '../policy/deployments.js'
import { listSilentManagers } from '../policy/silent-managers.js'
import { wholeCluster } from '../loop/loop.js'
import {
  findDroppedDataProblems,
  findFailedInitProblems,
  findLeftVolumeProblems,
  findMoveProblems,
  findNewerDataProblems,
  findReplacedDataWarnings,
} from './data.js'
import { withDeployment } from './deployments.js'
import { findDownSites } from './down-sites.js'
import { findEncryptionProblems } from './encryption.js'
import { findNodeConditions } from './node-conditions.js'
import { findKeyProblems } from './keys.js'
import { findIgnoredLabelWarnings } from './labels.js'
import { loopProblem, findLoopProblems } from './loop-errors.js'
import {
  findNetworkProblems,
  findNodeProblems,
  findPatchWarnings,
  noLeaderProblem,
  findSimulatedNodeProblems,
  findUnfinishedJoinWarnings,
} from './nodes.js'
import { findListeningProblems } from './ports.js'
import type { Findings, Problem, ProblemFacts, Warning } from './problem.js'
import { findServiceProblems, findStoppingWarnings } from './services.js'
import { findExpiryWarnings } from './users.js'
import { findWitnessProblems } from './witness.js'
import { findOperationProblems } from './operations.js'

export { getConfirmedPhase } from '../policy/encryption.js'
export { describeTunnel } from '../policy/tunnel-port.js'
export { listAwaitedInactiveNodes } from './inactive-nodes.js'
export { addRemedyRoles } from './remedy-roles.js'

/** Which problems to find. A missing leader is a problem in every scope. */
export interface ProblemScope {
  readonly hasService: (name: string) => boolean
  /** The existing services that `hasService` selects, if the caller has them. This avoids a scan of all services. */
  readonly services?: readonly Service[]
  /** Whether to include the problems that belong to no service, such as a dead node. */
  readonly hasSwarm: boolean
}

/**
 * Returns the scope that selects the problems of one service or stack. A stack's scope includes its removed services,
 * because they may have left data behind.
 */
export function getScope(view: View, name: string, services: readonly Service[]): ProblemScope {
  const names = new Set(services.map(({ spec }) => spec.Name))
  const isStack = services.some((service) => getStackName(service) === name)
  const wasInStack = (other: string) =>
    isStack && other.startsWith(`${name}_`) && view.services.countBy('name', other.toLowerCase()) === 0
  return { hasService: (other) => names.has(other) || wasInStack(other), services, hasSwarm: false }
}

type AcknowledgedProblem = Problem & { readonly acknowledgedAtMs: number }

export interface Problems {
  /** The problems that no user has acknowledged. If this is empty, nobody needs to act. */
  readonly open: readonly Problem[]
  readonly acknowledged: readonly AcknowledgedProblem[]
  readonly warnings: readonly Warning[]
}

const everything: ProblemScope = { hasService: () => true, hasSwarm: true }

/**
 * Finds everything that needs a person's attention. This is the only definition of "converged": `skep status`, the
 * dashboard, the metrics and the exit codes of `skep deploy` and `skep run` all follow from it.
 */
export function findProblems(facts: ProblemFacts, scope = everything): Problems {
  const { view } = facts
  const findings = runChecks(facts, scope)
  // A drill reports the troubles of its copy itself, and must not raise an alarm while that starts.
  const isWanted = (finding: Problem | Warning) =>
    isInScope(finding, scope) && !(scope.hasSwarm && concernsDrillCopy(view, finding))
  const problems = findings.problems.filter(isWanted)

  const acknowledgedTimes = new Map(getCluster(view)?.acknowledgements?.map(({ id, atMs }) => [id, atMs]))
  const unacknowledged: Problem[] = []
  const acknowledged: AcknowledgedProblem[] = []
  for (const problem of sortCausesFirst(view, problems)) {
    const acknowledgedAtMs = acknowledgedTimes.get(problem.id)
    if (acknowledgedAtMs === undefined) unacknowledged.push(problem)
    else acknowledged.push({ ...problem, acknowledgedAtMs })
  }

  const causes = dropAbsentCauses(unacknowledged, unacknowledged)
  const downSites = groupBy(findDownSites(facts, causes, findings.recoveries), ({ blockedBy }) => blockedBy)
  // A site matters most among the consequences of a problem.
  const open = causes.flatMap((cause) => [cause, ...(downSites.get(cause.id) ?? [])])

  if (!facts.hasLeader) {
    // The view may be stale, and the swarm would refuse each suggested command.
    const noLeader = noLeaderProblem(listSilentManagers(facts), getCluster(view)?.bucketWitness !== undefined)
    const blocked = open.map((problem) => ({ ...problem, remedies: [], blockedBy: noLeader.id }))
    return { open: [noLeader, ...blocked], acknowledged, warnings: [] }
  }
  const warnings = findings.warnings.filter(isWanted)
  warnings.sort((a, b) => (a.text < b.text ? -1 : 1))
  return {
    open,
    acknowledged,
    warnings: dropAbsentCauses([...findings.recoveries.filter(isWanted), ...warnings], open),
  }
}

function isInScope({ services }: Problem | Warning, { hasService, hasSwarm }: ProblemScope): boolean {
  return services.length === 0 ? hasSwarm : services.some(hasService)
}

function concernsDrillCopy(view: View, { services }: Problem | Warning): boolean {
  const copyNames = view.drills.list().flatMap(({ run }) => run?.copyName ?? [])
  const isOfCopy = (service: string) => copyNames.some((name) => service.startsWith(`${name}_`))
  return services.length > 0 && services.every(isOfCopy)
}

/** Runs all checks. The result may include problems outside the scope. */
function runChecks(facts: ProblemFacts, scope: ProblemScope): Required<Findings> {
  const { view, parts } = facts
  const { services, deployments } = selectObjects(view, scope)
  let problems: Problem[] = []
  const warnings: Warning[] = []
  const recoveries: Warning[] = []
  const errors = new Map<string, string>()

  /** Runs one check. If it throws, the error becomes a problem of the object `key`, and the other checks still run. */
  function check(key: string, find: () => Findings | undefined): void {
    try {
      const findings = find()
      for (const problem of findings?.problems ?? []) problems.push(problem)
      for (const warning of findings?.warnings ?? []) warnings.push(warning)
      for (const recovery of findings?.recoveries ?? []) recoveries.push(recovery)
    } catch (error) {
      errors.set(key, errorText(error))
    }
  }
  function checkSwarm(find: () => Findings | undefined): void {
    check(wholeCluster, find)
  }
  function checkEachService(find: (service: Service) => Findings | undefined): void {
    for (const service of services) check(service.id, () => find(service))
  }

  checkSwarm(() => ({ problems: findLoopProblems(facts) }))
  checkSwarm(() => ({ problems: findNodeProblems(facts) }))
  checkSwarm(() => findWitnessProblems(facts))
  checkSwarm(() => ({ problems: findNetworkProblems(facts) }))
  checkSwarm(() => ({ problems: findSimulatedNodeProblems(view) }))
  checkSwarm(() => ({ problems: findDroppedDataProblems(view, services) }))
  checkSwarm(() => ({ problems: findNewerDataProblems(view) }))
  checkSwarm(() => ({ problems: findFailedInitProblems(view) }))
  checkSwarm(() => ({ problems: findMoveProblems(view) }))
  checkSwarm(() => ({ problems: findOperationProblems(view) }))
  checkSwarm(() => ({ problems: findKeyProblems(view) }))
  checkSwarm(() => findNodeConditions(view))
  checkSwarm(() => findEncryptionProblems(facts))
  checkEachService((service) => findListeningProblems(view, service))
  for (const part of parts) checkSwarm(() => part.findInSwarm?.(facts))
  for (const part of parts) checkEachService((service) => part.findInService?.(facts, service))
  checkEachService((service) => ({ problems: findLeftVolumeProblems(view, service) }))
  checkEachService((service) => ({ problems: findServiceProblems(facts, service) }))

  checkEachService((service) => ({ warnings: findReplacedDataWarnings(facts, service) }))
  checkEachService((service) => ({ warnings: findIgnoredLabelWarnings(service) }))
  checkSwarm(() => ({ warnings: findStoppingWarnings(view) }))
  checkSwarm(() => ({ warnings: findExpiryWarnings(facts) }))
  checkSwarm(() => ({ warnings: findUnfinishedJoinWarnings(facts) }))
  checkSwarm(() => ({ warnings: findPatchWarnings(view) }))

  // Deployments come last, because the problem of a deployment replaces those of its services.
  for (const deployment of deployments) {
    try {
      problems = [...withDeployment(facts, deployment, problems)]
    } catch (error) {
      errors.set(deployment.id, errorText(error))
    }
  }
  for (const [key, error] of errors) problems.push(...loopProblem(facts, { loop: 'status', key, error }))
  return { problems, warnings, recoveries }
}

/** Returns the services to check for a scope, and the deployments of their stacks that are not done. */
function selectObjects(view: View, scope: ProblemScope) {
  const inScope = scope.services ?? view.services.unsorted().filter(({ spec }) => scope.hasService(spec.Name))
  const services = new Set(inScope)
  const deployments: Attempted[] = []
  for (const stack of new Set(inScope.map(getStackName))) {
    const deployment = findOpenDeployment(view, stack)
    if (deployment === undefined) continue
    deployments.push(deployment)
    // A deployment's problem depends on those of its whole stack, and must be the same in every scope.
    for (const service of view.services.by('stack', deployment.stack)) services.add(service)
  }
  return { services: [...services], deployments }
}

/** Sorts problems by kind. Within a kind, a service follows the services that it depends on. */
function sortCausesFirst(view: View, problems: readonly Problem[]): readonly Problem[] {
  const ranked = problems.map((problem) => {
    const [service] = view.services.by('name', problem.services[0]?.toLowerCase())
    const dependencies = service?.dependsOn?.length
      ? listRelatedServices(view, [service], 'dependencies')
      : []
    return { problem, rank: problemKinds.indexOf(problem.kind), depth: dependencies.length }
  })
  ranked.sort((a, b) => a.rank - b.rank || a.depth - b.depth || (a.problem.text < b.problem.text ? -1 : 1))
  return ranked.map(({ problem }) => problem)
}

/**
 * Removes `blockedBy` from each finding whose cause is acknowledged or out of scope, so that the user sees it by itself,
 * with its own remedies.
 */
function dropAbsentCauses<Finding extends Warning>(
  findings: readonly Finding[],
  open: readonly Problem[],
): readonly (Finding | Omit<Finding, 'blockedBy'>)[] {
  const ids = new Set(open.map(({ id }) => id))
  return findings.map((finding) => {
    const { blockedBy, ...unblocked } = finding
    return blockedBy === undefined || ids.has(blockedBy) ? finding : unblocked
  })
}
