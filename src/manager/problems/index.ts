import { clusterOf } from '../../model/cluster-of.js'
import { errorText } from '../../model/errors.js'
import { problemKinds } from '../../model/problem-kinds.js'
import { stackOf } from '../../model/stack.js'
import { openDeployment } from '../policy/deployments.js'
import { wholeCluster } from '../loop/loop.js'
import {
  droppedDataProblems,
  failedInitProblems,
  keptDataWarnings,
  moveProblems,
  newerDataProblems,
  replacedDataWarnings,
} from './data.js'
import { withDeployment } from './deployments.js'
import { harmFindings } from './harms.js'
import { keyProblems } from './keys.js'
import { loopProblem, loopProblems } from './loop-errors.js'
import {
  networkProblems,
  nodeProblems,
  noLeader,
  simulatedNodeProblems,
  unfinishedJoinWarnings,
} from './nodes.js'
import { listeningProblems } from './ports.js'
import type { Findings, Problem, ProblemFacts, Warning } from './problem.js'
import { serviceProblems, stoppingWarnings } from './services.js'
import { expiryWarnings } from './users.js'

/** Which problems to find. A missing leader is a problem in every scope. */
export interface ProblemScope {
  readonly hasService: (name: string) => boolean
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
export function findProblems(facts: ProblemFacts, { hasService, hasSwarm } = everything): Problems {
  const { view, hasLeader, parts } = facts
  const asked = view.services.unsorted().filter(({ spec }) => hasService(spec.Name))
  const deployments = [...new Set(asked.map(stackOf))].flatMap((stack) => openDeployment(view, stack) ?? [])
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
    ...[check(wholeCluster, () => harmFindings(view))].flat(),
    ...services.flatMap((service) => check(service.id, () => listeningProblems(view, service))),
    ...parts.flatMap((part) => check(wholeCluster, () => part.findInSwarm?.(facts))),
    ...parts.flatMap((part) =>
      services.flatMap((service) => check(service.id, () => part.findInService?.(facts, service))),
    ),
  ]
  const warnings = [
    ...findings.flatMap((one) => one.warnings ?? []),
    ...services.flatMap((service) => check(service.id, () => replacedDataWarnings(facts, service))),
    ...[stoppingWarnings, keptDataWarnings].flatMap((find) => check(wholeCluster, () => find(view))),
    ...[expiryWarnings, unfinishedJoinWarnings].flatMap((find) => check(wholeCluster, () => find(facts))),
  ]
  const isInScope = ({ services: names }: Warning) => (names.length === 0 ? hasSwarm : names.some(hasService))
  let all: readonly Problem[] = [
    ...[loopProblems, nodeProblems, networkProblems].flatMap((find) =>
      check(wholeCluster, () => find(facts)),
    ),
    ...[
      simulatedNodeProblems,
      droppedDataProblems,
      newerDataProblems,
      failedInitProblems,
      moveProblems,
      keyProblems,
    ].flatMap((find) => check(wholeCluster, () => find(view))),
    ...findings.flatMap(({ problems = [] }) => problems),
    ...services.flatMap((service) => check(service.id, () => serviceProblems(facts, service))),
  ]
  for (const one of deployments) check(one.id, () => (all = withDeployment(facts, one, all)))
  const found = [
    ...all,
    ...[...failures].flatMap(([key, error]) => loopProblem(facts, { loop: 'status', key, error })),
  ]
    .filter(isInScope)
    .sort((a, b) => problemKinds.indexOf(a.kind) - problemKinds.indexOf(b.kind) || (a.text < b.text ? -1 : 1))
  const times = new Map(clusterOf(view)?.acknowledgements?.map(({ id, atMs }) => [id, atMs]))
  return {
    open: [...(hasLeader ? [] : [noLeader]), ...found.filter(({ id }) => !times.has(id))],
    acknowledged: found.flatMap((problem) => {
      const acknowledgedAtMs = times.get(problem.id)
      return acknowledgedAtMs === undefined ? [] : { ...problem, acknowledgedAtMs }
    }),
    warnings: warnings.filter(isInScope).sort((a, b) => (a.text < b.text ? -1 : 1)),
  }
}
