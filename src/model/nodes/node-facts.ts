import type { DataPathDescription } from '../networks/data-path.js'
import type { DiskPressure } from './disk.js'
import type { NodeCondition } from './node-condition.js'
import type { LoopError } from '../problems/loop-errors.js'
import type { NodeDescription } from '../spec/index.js'

/** The information that a node reports about itself. */
export interface NodeFacts {
  readonly description: NodeDescription
  readonly loopErrors?: readonly LoopError[]
  /** Absent if the node does not participate in overlay networks. */
  readonly dataPath?: DataPathDescription
  readonly diskPressure?: DiskPressure
  readonly conditions?: readonly NodeCondition[]
}
