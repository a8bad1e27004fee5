// When a control loop keeps throwing on one object, it retries that object and continues with the others. This file
// reports such errors in `skep status`, because they are bugs that would otherwise show only in the log.
import { getCluster } from '../../model/cluster/cluster-of.js'
import type { LoopError } from '../../model/problems/loop-errors.js'
import { getHostname, type Node } from '../../model/objects.js'
import { wholeCluster } from '../loop/loop.js'
import { findSubject } from '../loop/subject.js'
import { nodeArgument } from '../policy/node-argument.js'
import { problemId, type Problem, type ProblemFacts } from './problem.js'

/** Finds the objects on which a control loop keeps failing, on the leader or on a node. */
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
  // Attribute a node's error to a service only if the node has a task of that service. Otherwise any node could make
  // the deployment of any service fail.
  const isAffected =
    service !== undefined &&
    (node === undefined || view.tasks.by('node', node.id).some(({ serviceId }) => serviceId === service.id))
  const where = node === undefined ? loop : `${loop} on ${getHostname(node)}`
  const host = node === undefined ? 'the leader' : nodeArgument(view, node)
  return [
    {
      id: problemId('internal-error', node?.id, loop, key),
      kind: 'internal-error',
      // The error's text may mention other stacks, so only a user who may see all stacks gets it.
      text: `${name} causes an internal error (${where})${seesAll ? `: ${error}` : ''}`,
      remedies: [
        { text: 'Skep keeps retrying. If the error began with a change, undo that change.' },
        { text: `Report it as a bug, with the log of skepd on ${host}.` },
      ],
      services: isAffected ? [service.spec.Name] : [],
    },
  ]
}
