// Finds the containers that `skep exec` and `skep cp` work on, given a service's name.
import { posix } from 'node:path'
import { groupBy } from '../../env/group-by.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { isWithin } from '../../model/volumes/local-volumes.js'
import { listWritableMounts } from '../../model/volumes/service-data.js'
import { call, type Api } from '../../routes/call.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { getStackName } from '../../model/stacks/stack.js'
import { findServiceToEnter, listNamedServices } from '../names/index.js'
import { containerName, listTasks, newestFirst } from '../../deploy/tasks.js'
import { isActivePassive } from '../../model/services/active-passive.js'

interface Choice {
  /** The slot of the replica. */
  readonly index?: number | undefined
  /** The name or ID of a node. */
  readonly node?: string | undefined
  /** Set for `skep cp`, which can also use the last container of each replica if none runs. */
  readonly copy?: { readonly path: string; readonly isWritten: boolean }
}

/**
 * Returns the container names of a service's running replicas. Containers that are not healthy yet come last. They are
 * included because users enter them to find out why.
 * @throws {Error} if there is no such service or replica.
 */
export async function findContainers(
  api: Api,
  wanted: string,
  { index, node, copy }: Choice,
): Promise<readonly [string, ...string[]]> {
  const { name, labels } = await findServiceToEnter(api, wanted)
  const filters = {
    service: [name],
    ...(node !== undefined && { node: [node] }),
  }
  const tasks = (await listTasks(api, filters))
    .filter(({ Slot }) => index === undefined || Slot === index)
    .sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0))
  const inState = (state: TaskResponse['Status']['State']) =>
    tasks.filter(({ DesiredState, Status }) => DesiredState === 'running' && Status.State === state)
  const running = [...inState('running'), ...inState('starting')]
  // A passive replica is read-only and may be behind, so only `--index` and `--node` lead there.
  const needsPrimary = isActivePassive(labels) && index === undefined && node === undefined
  if (needsPrimary && running.length > 0) return [await findPrimaryContainer(api, name, running)]
  const chosen =
    running.length === 0 && copy !== undefined ? await lastTasks(api, name, tasks, copy) : running
  const [first, ...others] = chosen.map((task) => containerName(name, task))
  if (first !== undefined) return [first, ...others]

  let replica = 'replica'
  if (index !== undefined) replica += ` ${index}`
  if (node !== undefined) replica += ` on ${node}`
  throw new Error(`${name} has no running ${replica}: see ${quoteCommand(argv('skep ps', name))}`)
}

async function findPrimaryContainer(
  api: Api,
  name: string,
  running: readonly TaskResponse[],
): Promise<string> {
  const { standbys = [] } = await call(api, 'GET /skep/v1/status', { query: { name } })
  const primaryId = standbys.find(({ serviceName }) => serviceName === name)?.primary.taskId
  const primary = running.find(({ ID }) => ID === primaryId)
  if (primary !== undefined) return containerName(name, primary)
  throw new Error(
    `the primary of ${name} does not run: see ${quoteCommand(argv('skep status', name))}, or choose the standby with --index`,
  )
}

/**
 * For `skep cp` on a stopped service: returns each replica's newest task that has a container, unless the service's
 * data has moved to another node since.
 * @throws {Error} if the user copies to a path outside the volumes. The next start creates new containers, so the files
 *   would be lost.
 */
async function lastTasks(
  api: Api,
  name: string,
  tasks: readonly TaskResponse[],
  { path, isWritten }: NonNullable<Choice['copy']>,
): Promise<readonly TaskResponse[]> {
  const created = tasks.filter(({ Status }) => Status.ContainerStatus?.ContainerID)
  const byReplica = groupBy(created, ({ Slot, NodeID }) => Slot ?? NodeID)
  const last = [...byReplica.values()].flatMap((replicaTasks) => newestFirst(replicaTasks).slice(0, 1))
  const isKept = ({ Spec }: TaskResponse) =>
    listWritableMounts({ TaskTemplate: Spec }).some(({ Target = '' }) =>
      isWithin(posix.resolve('/', path), Target),
    )
  if (isWritten && !last.every(isKept))
    throw new Error(
      `${name} does not run, and its next container will lack ${path}, which is in no volume: first run ${quoteCommand(argv('skep start', name))}`,
    )
  const [service] = await listNamedServices(api, [name])
  const query = { stack: service && getStackName(service) }
  const { services } = await call(api, 'GET /skep/v1/service-data', { query })
  const { data = [] } = services.find(({ spec }) => spec.Name === name) ?? {}
  return last.filter(({ NodeID }) =>
    data.every(({ nodes }) => nodes.length === 0 || nodes.some(({ nodeId }) => nodeId === NodeID)),
  )
}
