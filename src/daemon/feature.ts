import type { Socket } from 'node:net'
import type { Env } from '../env/env.js'
import type { Loader } from '../env/loader.js'
import type { ManagerPart } from '../manager/part.js'
import type { Node } from '../node/node.js'
import type { TaskCaller } from '../routes/access/task-requests.js'
import type { Routes } from '../routes/context.js'
import type { NewWorkerPart } from '../worker/agent/part.js'
import type { Collector } from './metrics/collector.js'

/**
 * The parts that a feature, such as backups or HTTPS, adds to `skepd`. Each part is a loader, so that a node loads only
 * the code that it runs.
 */
export interface DaemonFeature {
  /** Loaded when the node becomes a manager. */
  readonly manager?: Loader<ManagerPart>
  readonly worker?: Loader<NewWorkerPart>
  readonly routes?: Loader<Routes>
  /** Loaded only if the daemon serves metrics. */
  readonly metrics?: Loader<Collector>
  /** Loaded when the first task mounts the socket of `skep.api=discover`. */
  readonly taskSocket?: Loader<ServeTasks>
}

/**
 * Passes the connections of this node's tasks to `serve`.
 * @param path the socket that the tasks' relays connect to.
 * @returns a function that stops listening.
 */
export type ServeTasks = (
  env: Env,
  node: Node,
  path: string,
  serve: (socket: Socket, caller: TaskCaller) => void,
) => Promise<() => void>
