import type { Node } from '../../model/objects.js'
import {
  allowSimulatedCommand,
  allowsSimulatedNodes,
  isRealNode,
  isSimulatedNode,
} from '../../model/simulated-nodes.js'
import { hostnameOf } from '../../store/local-images.js'
import type { View } from '../../store/schema.js'
import { nodeArgument, problemId, shell, type Advice, type Problem, type ProblemFacts } from './problem.js'

export const noLeader: Problem = {
  id: problemId('no-leader'),
  kind: 'no-leader',
  text: 'the swarm has no leader, and accepts no changes',
  advice: [
    { text: 'Start the missing managers, or repair the network between them.' },
    { text: "If a majority of them is lost forever, see 'skep recover --help'." },
  ],
  services: [],
}

/** Finds dead nodes. A disconnected node is not among them, because it returns or goes down by itself. */
export function nodeProblems(facts: ProblemFacts): readonly Problem[] {
  return facts.view.nodes.unsorted().flatMap((node): Problem | readonly [] => {
    const { state, sinceMs } = node.status
    const isUnreachable = node.role === 'manager' && facts.managerStatus(node)?.reachability === 'unreachable'
    if (state !== 'down' && !isUnreachable) return []
    const name = hostnameOf(node)
    const problem = { id: problemId('node', node.id, state, sinceMs), services: [] }
    if (state === 'down') {
      const advice = [{ text: `Start ${name}, its engine and its skepd.` }, removal(facts, node)]
      return { ...problem, kind: 'node-down', text: `node ${name} is down`, advice }
    }
    const advice = [
      { text: `Run 'skep doctor' on ${name}, and do what it says.` },
      { text: `If ${name} was restored from a snapshot, demote it, and then promote it again.` },
    ]
    return { ...problem, kind: 'manager-unreachable', text: `manager ${name} is unreachable`, advice }
  })
}

/** Finds simulated nodes in a swarm with real ones. Their tasks count as running, but do not exist. */
export function simulatedNodeProblems(view: View): readonly Problem[] {
  const nodes = view.nodes.unsorted()
  if (allowsSimulatedNodes(view) || !nodes.some(isRealNode)) return []
  return nodes
    .filter((node) => isSimulatedNode(node) && node.status.state !== 'down')
    .map((node) => ({
      id: problemId('node-simulated', node.id),
      kind: 'node-simulated',
      text: `node ${hostnameOf(node)} only simulates its tasks, but other nodes are real`,
      advice: [
        { text: `Start skepd on ${hostnameOf(node)} with a container engine.` },
        { text: 'If you want simulated nodes in this swarm, allow them.', command: allowSimulatedCommand },
      ],
      services: [],
    }))
}

function removal({ view }: ProblemFacts, node: Node): Advice {
  const name = nodeArgument(view, node.id, hostnameOf(node))
  return node.spec.Role === 'manager' && node.witness !== true
    ? {
        text: 'If it will not return, demote it before you remove it.',
        command: shell`docker node demote ${name}`,
      }
    : { text: 'If it will not return, remove it.', command: shell`docker node rm ${name}` }
}
