import type { NodeInfo } from '../node-info.js'
import type { Requirements } from '../requirements.js'

/** One check that a node must pass to run a task. To add a filter, implement this and list it in `index.ts`. */
export interface Filter {
  /** The name that `skep explain` and `GET /skep/v1/tasks/{id}/explain` show. */
  readonly name: string
  /**
   * `node`: the result depends only on the node itself, such as its labels, so `NodeClass` caches it. `load`: the
   * result depends on the tasks on the nodes, so it is checked for each placement.
   */
  readonly dependsOn: 'node' | 'load'
  /** Whether the filter applies to these requirements at all. Most tasks have no ports, volumes or affinities. */
  concerns(requirements: Requirements): boolean
  passes(state: NodeInfo, requirements: Requirements): boolean
  /** Returns a JSON cache key made of the requirements that this filter reads. Equal keys pass on the same nodes. */
  key(requirements: Requirements): unknown
  /** Returns the text for a task's `Status.Err`, such as `insufficient resources on 2 nodes`. */
  summary(nodes: string): string
  /** Explains in detail why this node fails, such as `needs 4 GiB of memory, has 1.2 GiB free of 8 GiB`. */
  explain(
    state: NodeInfo,
    requirements: Requirements,
    /** Returns the name of a task, given its ID. */
    taskName: (taskId: string) => string,
  ): readonly string[]
}
