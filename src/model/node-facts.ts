import type { DataPathDescription } from './data-path.js'
import type { NodeDescription } from './spec/index.js'

/** The facts that a node reports about itself. */
export interface NodeFacts {
  readonly description: NodeDescription
  /** Absent if the node takes no part in overlay networks. */
  readonly dataPath?: DataPathDescription
}
