import type { DataPathDescription } from './data-path.js'
import type { NodeDescription } from './spec/index.js'

/** The facts that a node reports about itself. */
export interface NodeFacts {
  readonly description: NodeDescription
  /** Absent: the node is not on the data path. */
  readonly dataPath?: DataPathDescription
}
