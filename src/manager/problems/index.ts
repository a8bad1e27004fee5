import { getCluster } from '../../model/cluster/cluster-of.js'
import { errorText } from '../../model/errors.js'
import type { Service } from '../../model/objects.js'
import { problemKinds } from '../../model/problems/problem-kinds.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/schema.js'
import { relatedServices } from '../orchestrator/dependencies/related.js'
import { openDeployment } from '../policy/deployments.js'
import { wholeCluster } from '../loop/loop.js'
import {
  droppedDataProblems,
  failedInitProblems,
  leftVolumeProblems,
  moveProblems,
  newerDataProblems,
  replacedDataWarnings,
} from './data.js'
import { withDeployment } from './deployments.js'
import { findEncryptionProblems } from './encryption.js'
import { findNodeConditions } from './node-conditions.js'
import { keyProblems } from './keys.js'
import { loopProblem, loopProblems } from './loop-errors.js'
import {
  listSilentManagers,
  networkProblems,
  nodeProblems,
  noLeaderProblem,
  simulatedNodeProblems,
  unfinishedJoinWarnings,
} from './nodes.js'
import { listeningProblems } from './ports.js'
import type { Findings, Problem, ProblemFacts, Warning } from './problem.js'
import { serviceProblems, stoppingWarnings } from './services.js'
import { expiryWarnings } from './users.js'

export { getConfirmedPhase } from '../policy/encryption.js'

/** Which problems to find. A missing leader is a problem in every scope. */
export interface ProblemScope {
  readonly hasService: (name: string) => boolean
  /** The existing services for which `hasService` holds. It spares a search through all. */
  readonly services?: readonly Service[]
  /** Whether to include the problems that belong to no service, such as a dead node. */
  readonly hasSwarm: boolean
}

export interface Problems {
  /** Nobody has to act if this is empty. */
  readonly open: readonly Problem[]
  readonly acknowledged: readonly (Problem & { readonly acknowledgedAtMs: number })[]
  readonly warnings: readonly Warning[]
}

const everything: ProblemScope = { hasService: () => true, hasSwarm: true }

/**
 * Finds everything that needs a person's attention. This is the only definition of "converged": `skep status`, the
 * dashboard, the metrics and the exit codes of `skep deploy` and `skep run` all follow from it.
 */
export function findProblems(facts: ProblemFacts, scope = everything): Problems {
  const { hasService, hasSwarm } = scope
  const { view, hasLeader, parts } = facts
  const asked = scope.services ?? view.services.unsorted().filter(({ spec }) => hasService(spec.Name))
  const deployments = [...new Set(asked.map(getStackName))].flatMap(
    (stack) => openDeployment(view, stack) ?? [],
  )
  // A deployment's problem depends on those of its whole stack, and must be the same in every scope.
  const services = [
    ...new Set([...asked, ...deployments.flatMap(({ stack }) => view.services.by('stack', stack))]),
  ]
  // A check that throws becomes a problem itself, and hides no other.
  const failures = new Map<string, string>()
  const check = <T>(key: string, find: () => T | undefined): T | readonly [] => {
    try {
      return find() ?? []
    } catch (error) {
      failures.set(key, errorText(error))
      return []
    }
  }
  const findings: readonly Findings[] = [
    ...[check(wholeCluster, () => findNodeConditions(view))].flat(),
    ...[check(wholeCluster, () => findEncryptionProblems(facts))].flat(),
    ...services.flatMap((service) => check(service.id, () => listeningProblems(view, service))),
    ...parts.flatMap((part) => check(wholeCluster, () => part.findInSwarm?.(facts))),
    ...parts.flatMap((part) =>
      services.flatMap((service) => check(service.id, () => part.findInService?.(facts, service))),
    ),
  ]
  const warnings = [
    ...findings.flatMap((finding) => finding.warnings ?? []),
    ...services.flatMap((service) => check(service.id, () => replacedDataWarnings(facts, service))),
    ...check(wholeCluster, () => stoppingWarnings(view)),
    ...[expiryWarnings, unfinishedJoinWarnings].flatMap((find) => check(wholeCluster, () => find(facts))),
  ]
  const isInScope = ({ services: names }: Warning) => (names.length === 0 ? hasSwarm : names.some(hasService))
  let all: readonly Problem[] = [
    ...[loopProblems, nodeProblems, networkProblems].flatMap((find) =>
      check(wholeCluster, () => find(facts)),
    ),
    ...[
      simulatedNodeProblems,
      () => droppedDataProblems(view, services),
      newerDataProblems,
      failedInitProblems,
      moveProblems,
      keyProblems,
    ].flatMap((find) => check(wholeCluster, () => find(view))),
    ...findings.flatMap(({ problems = [] }) => problems),
    ...services.flatMap((service) => check(service.id, () => leftVolumeProblems(view, service))),
    ...services.flatMap((service) => check(service.id, () => serviceProblems(facts, service))),
  ]
  for (const deployment of deployments)
    check(deployment.id, () => (all = withDeployment(facts, deployment, all)))
  for (const [key, error] of failures) all = [...all, ...loopProblem(facts, { loop: 'status', key, error })]
  const found = sortCausesFirst(view, all.filter(isInScope))
  const times = new Map(getCluster(view)?.acknowledgements?.map(({ id, atMs }) => [id, atMs]))
  const open = found.filter(({ id }) => !times.has(id))
  const acknowledged = found.flatMap((problem) => {
    const acknowledgedAtMs = times.get(problem.id)
    return acknowledgedAtMs === undefined ? [] : { ...problem, acknowledgedAtMs }
  })
  if (!hasLeader) {
    // The view may be stale, and the swarm would refuse each suggested command.
    const noLeader = noLeaderProblem(listSilentManagers(facts))
    const blocked = open.map((problem) => ({ ...problem, remedies: [], blockedBy: noLeader.id }))
    return { open: [noLeader, ...blocked], acknowledged, warnings: [] }
  }
  return {
    open: dropAbsentCauses(open),
    acknowledged,
    warnings: warnings.filter(isInScope).sort((a, b) => (a.text < b.text ? -1 : 1)),
  }
}

/** Sorts problems by kind. Within a kind, a service follows the services that it depends on. */
function sortCausesFirst(view: View, problems: readonly Problem[]): readonly Problem[] {
  const ranked = problems.map((problem) => {
    const [service] = view.services.by('name', problem.services[0]?.toLowerCase())
    const dependencies = service?.dependsOn?.length ? relatedServices(view, [service], 'dependencies') : []
    return { problem, rank: problemKinds.indexOf(problem.kind), depth: dependencies.length }
  })
  ranked.sort((a, b) => a.rank - b.rank || a.depth - b.depth || (a.problem.text < b.problem.text ? -1 : 1))
  return ranked.map(({ problem }) => problem)
}

/** Removes each `blockedBy` whose problem is acknowledged or out of scope. The consequence then needs its own step. */
function dropAbsentCauses(open: readonly Problem[]): readonly Problem[] {
  const ids = new Set(open.map(({ id }) => id))
  return open.map((problem) => {
    const { blockedBy, ...unblocked } = problem
    return blockedBy === undefined || ids.has(blockedBy) ? problem : unblocked
  })
}
