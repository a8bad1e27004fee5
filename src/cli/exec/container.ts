import type { DaemonClient } from '../../client/daemon-client.js'
import { argv, inline } from '../../model/shell.js'
import { parseTime } from '../../model/time.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { findServiceToEnter } from '../names/index.js'
import { containerName, listTasks } from '../../deploy/tasks.js'

interface Choice {
  /** The slot of the replica. */
  readonly index?: number | undefined
  /** The name or ID of a node. */
  readonly node?: string | undefined
  /** If no replica runs, accept the newest task, provided that it has completed. */
  readonly allowsCompleted?: boolean
}

/**
 * Returns the container names of a service's running replicas. A container that is not healthy yet comes last, but
 * counts, because users want to find out why.
 * @throws {Error} if there is no such service or replica.
 */
export async function findContainers(
  api: Pick<DaemonClient, 'json'>,
  wanted: string,
  { index, node, allowsCompleted = false }: Choice,
): Promise<readonly [string, ...string[]]> {
  const name = await findServiceToEnter(api, wanted)
  const filters = {
    service: [name],
    ...(node !== undefined && { node: [node] }),
  }
  const tasks = (await listTasks(api, filters))
    .filter(({ Slot }) => index === undefined || Slot === index)
    .sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0))
  const inState = (state: TaskResponse['Status']['State']) =>
    tasks.filter(({ DesiredState, Status }) => DesiredState === 'running' && Status.State === state)
  const [first, ...others] = [...inState('running'), ...inState('starting')].map((task) =>
    containerName(name, task),
  )
  if (first !== undefined) return [first, ...others]
  const [newest] = tasks.toSorted((a, b) => (parseTime(b.CreatedAt) ?? 0) - (parseTime(a.CreatedAt) ?? 0))
  if (allowsCompleted && newest?.Status.State === 'complete') return [containerName(name, newest)]
  const which = `${index === undefined ? '' : ` ${index}`}${node === undefined ? '' : ` on ${node}`}`
  throw new Error(`${name} has no running replica${which}: see ${inline(argv('skep ps', name))}`)
}
