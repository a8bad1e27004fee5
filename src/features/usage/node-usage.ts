import type { DiskSpace } from '../../env/io.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import type { Reading } from '../../worker/executor/meter.js'
import type { Mark } from './calls.js'

export interface Sample {
  readonly reading: Reading
  readonly tasks: readonly AssignedTask[]
}

/** See `UsageSampler`. */
export interface Sampler {
  sample(): Promise<Sample>
  diskSpace(): Promise<DiskSpace | undefined>
}

/** The worker shares this with the metrics, and with the manager on the same node. */
export class NodeUsage {
  readonly sampler: Sampler
  /** Set while this node runs a manager. Other managers read its marks through the worker part's tunnel. */
  listMarks: ((sinceMs: number, untilMs: number) => readonly Mark[]) | undefined

  constructor(sampler: Sampler) {
    this.sampler = sampler
  }
}

export function findNodeUsage(workerParts: readonly { readonly shared?: object }[]): NodeUsage | undefined {
  return workerParts.map(({ shared }) => shared).find((part) => part instanceof NodeUsage)
}
