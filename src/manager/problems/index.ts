import { clusterOf } from '../../model/cluster-of.js'
import { droppedDataProblems, keptDataWarnings, moveProblems } from './data.js'
import { keyProblems } from './keys.js'
import { networkProblems, nodeProblems, noLeader, simulatedNodeProblems } from './nodes.js'
import { listeningProblems } from './ports.js'
import { problemKinds, type Findings, type Problem, type ProblemFacts, type Warning } from './problem.js'
import { serviceProblems, stoppingWarnings } from './services.js'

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
  const services = view.services.unsorted().filter(({ spec }) => hasService(spec.Name ?? ''))
  const findings: readonly Findings[] = [
    ...services.map((service) => listeningProblems(view, service)),
    ...parts.flatMap((part) => part.findInSwarm?.(facts) ?? []),
    ...parts.flatMap((part) => services.flatMap((service) => part.findInService?.(facts, service) ?? [])),
  ]
  const isInScope = ({ services: names }: Warning) => (names.length === 0 ? hasSwarm : names.some(hasService))
  const found = [
    ...nodeProblems(facts),
    ...simulatedNodeProblems(view),
    ...networkProblems(facts),
    ...droppedDataProblems(view),
    ...moveProblems(view),
    ...keyProblems(view),
    ...findings.flatMap(({ problems = [] }) => problems),
    ...services.flatMap((service) => serviceProblems(facts, service)),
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
    warnings: [
      ...findings.flatMap(({ warnings = [] }) => warnings),
      ...stoppingWarnings(view),
      ...keptDataWarnings(view),
    ]
      .filter(isInScope)
      .sort((a, b) => (a.text < b.text ? -1 : 1)),
  }
}
