import { getCluster } from '../../model/cluster/cluster-of.js'
import type { LoopError } from '../../model/problems/loop-errors.js'
import { getHostname, type Node } from '../../model/objects.js'
import { wholeCluster } from '../loop/loop.js'
import { findSubject } from '../loop/subject.js'
import { nodeArgument } from '../policy/node-argument.js'
import { problemId, type Problem, type ProblemFacts } from './problem.js'

/** Finds the objects whose work keeps throwing, on the leader or on a node. */
export function findLoopProblems(facts: ProblemFacts): readonly Problem[] {
  const { view } = facts
  const problems: Problem[] = []
  for (const error of getCluster(view)?.loopErrors ?? []) problems.push(...loopProblem(facts, error))
  for (const node of view.nodes.unsorted()) {
    if (node.status.state === 'down') continue
    for (const error of node.loopErrors ?? []) problems.push(...loopProblem(facts, error, node))
  }
  return problems
}

/**
 * Converts a loop's error to a problem, unless its object is hidden from the user.
 * @param node the node that has reported it.
 */
export function loopProblem(
  { view, wholeView = view }: ProblemFacts,
  { loop, key, error }: LoopError,
  node?: Node,
): readonly Problem[] {
  const subject = findSubject(view, key)
  const seesAll = view === wholeView
  if (subject === undefined && key !== wholeCluster && !seesAll) return []
  const { name = key === wholeCluster ? 'the whole swarm' : key, service } = subject ?? {}
  // A node must not fail the deployments of services that it does not run.
  const isAffected =
    service !== undefined &&
    (node === undefined || view.tasks.by('node', node.id).some(({ serviceId }) => serviceId === service.id))
  const where = node === undefined ? loop : `${loop} on ${getHostname(node)}`
  const host = node === undefined ? 'the leader' : nodeArgument(view, node)
  return [
    {
      id: problemId('internal-error', node?.id, loop, key),
      kind: 'internal-error',
      // An unexpected error may quote anything, also of other stacks.
      text: `${name} causes an internal error (${where})${seesAll ? `: ${error}` : ''}`,
      remedies: [
        { text: 'Skep keeps retrying. If the error began with a change, undo that change.' },
        { text: `Report it as a bug, with the log of skepd on ${host}.` },
      ],
      services: isAffected ? [service.spec.Name] : [],
    },
  ]
}
