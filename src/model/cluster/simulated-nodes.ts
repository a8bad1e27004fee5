import { getCluster, type ClusterView } from './cluster-of.js'
import type { Node } from '../objects.js'
import { argv } from '../text/shell.js'

/**
 * The swarm label that lets simulated and real nodes share a swarm. A simulated node only pretends to run containers.
 * The default is `refuse`, because such a node would report a real service's tasks as running.
 */
const simulatedNodesLabel = 'skep.simulated-nodes'
export const allowSimulatedCommand = argv('skep label', `${simulatedNodesLabel}=allow`)

export const allowsSimulatedNodes = (view: ClusterView): boolean =>
  getCluster(view)?.spec.Labels?.[simulatedNodesLabel] === 'allow'

export const isSimulatedNode = ({ dataPath }: Node): boolean => dataPath?.simulated === true

/** A witness, or a node that has not described itself yet, is neither real nor simulated. */
export const isRealNode = (node: Node): boolean => node.dataPath !== undefined && !isSimulatedNode(node)
