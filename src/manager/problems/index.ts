import { clusterOf } from '../../model/cluster-of.js'
import { backupProblems } from '../../features/backups/manager/problems.js'
import {
  clusterVolumeProblems,
  doubtedVolumeProblems,
  droppedDataProblems,
  keptDataWarnings,
  moveProblems,
} from './data.js'
import { imageWarnings } from '../../features/images/manager/problems.js'
import { keyProblems } from './keys.js'
import { networkProblems, nodeProblems, noLeader, simulatedNodeProblems } from './nodes.js'
import { notifyProblems } from '../../features/notifications/manager/problems.js'
import { listeningProblems } from './ports.js'
import { problemKinds, type Problem, type ProblemFacts, type Warning } from './problem.js'
import { proxyWarnings, resticWarnings } from './programs.js'
import { serviceProblems, stoppingWarnings } from './services.js'
import { proxyProblems, siteProblems } from '../../features/https/manager/problems.js'

export { siteStates } from '../../features/https/manager/problems.js'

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
  const { view, hasLeader } = facts
  const services = view.services.unsorted().filter(({ spec }) => hasService(spec.Name ?? ''))
  const served = services.flatMap((service) => [
    siteProblems(facts, service),
    listeningProblems(view, service),
  ])
  const found = [
    ...nodeProblems(facts),
    ...simulatedNodeProblems(view),
    ...networkProblems(facts),
    ...droppedDataProblems(view),
    ...moveProblems(view),
    ...backupProblems(facts),
    ...clusterVolumeProblems(view),
    ...doubtedVolumeProblems(view),
    ...keyProblems(view),
    ...notifyProblems(view),
    ...proxyProblems(view),
    ...served.flatMap(({ problems }) => problems),
    ...services.flatMap((service) => serviceProblems(facts, service)),
  ]
    .filter(({ services: names }) => (names.length === 0 ? hasSwarm : names.some(hasService)))
    .sort((a, b) => problemKinds.indexOf(a.kind) - problemKinds.indexOf(b.kind) || (a.text < b.text ? -1 : 1))
  const times = new Map(clusterOf(view)?.acknowledgements?.map(({ id, atMs }) => [id, atMs]))
  return {
    open: [...(hasLeader ? [] : [noLeader]), ...found.filter(({ id }) => !times.has(id))],
    acknowledged: found.flatMap((problem) => {
      const acknowledgedAtMs = times.get(problem.id)
      return acknowledgedAtMs === undefined ? [] : { ...problem, acknowledgedAtMs }
    }),
    warnings: services
      .flatMap((service) => [...imageWarnings(view, service), ...proxyWarnings(view, service)])
      .concat(hasSwarm ? resticWarnings(view) : [])
      .concat(served.flatMap(({ warnings }) => warnings))
      .concat(
        [...stoppingWarnings(view), ...keptDataWarnings(view)].filter(({ services: names }) =>
          names.some(hasService),
        ),
      )
      .sort((a, b) => (a.text < b.text ? -1 : 1)),
  }
}
