import type { NodeInfo } from '../node-info.js'
import type { Requirements } from '../requirements.js'

/** One reason for which a node may not take a task. To add a filter, write one and add it to `index.ts`. */
export interface Filter {
  /** As `skep explain` and `GET /skep/v1/tasks/{id}/explain` show it. */
  readonly name: string
  /**
   * `node`: the outcome changes only with the node itself, such as its labels. `NodeClass` remembers it.
   * `load`: it changes with the tasks on the nodes, and is checked for each placement.
   */
  readonly dependsOn: 'node' | 'load'
  /** Whether a node can fail the filter at all. Most tasks have no ports, volumes or affinities. */
  concerns(requirements: Requirements): boolean
  passes(state: NodeInfo, requirements: Requirements): boolean
  /** The part of the requirements that decides the outcome, as JSON: tasks with the same part pass on the same nodes. */
  key(requirements: Requirements): unknown
  /** For `Status.Err` of a task: `insufficient resources on 2 nodes`. */
  summary(nodes: string): string
  /** Why this node fails, with numbers: `needs 4 GiB of memory, has 1.2 GiB free of 8 GiB`. */
  explain(
    state: NodeInfo,
    requirements: Requirements,
    /** Name of another task, by its ID. */
    taskName: (taskId: string) => string,
  ): readonly string[]
}
