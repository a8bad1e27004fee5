// In Compose, a command that stops containers fails if a `pre_stop` hook fails. A node only notes that in the task.
import { containerName, hasProcess, listTasks } from '../../deploy/tasks.js'
import { hookLabels } from '../../model/labels/hooks.js'
import type { Api } from '../../routes/call.js'
import { expandToServices, type StackOrService } from '../names/index.js'

/**
 * Call this before a stop or a restart.
 * @returns a function for afterwards, which describes each `pre_stop` hook that has failed meanwhile.
 */
export async function watchStopHooks(
  api: Api,
  subjects: readonly StackOrService[],
): Promise<() => Promise<readonly string[]>> {
  const services = await expandToServices(api, subjects)
  const withHooks = services.filter(({ spec }) => spec.Labels?.[hookLabels.pre_stop] !== undefined)
  const names = new Map(withHooks.map(({ id, name }) => [id, name]))
  const list = async () => (names.size === 0 ? [] : listTasks(api, { service: [...names.keys()] }))
  const running = new Set((await list()).filter(hasProcess).map(({ ID }) => ID))

  return async () => {
    const failures: string[] = []
    for (const task of await list()) {
      const { State, Failure, Err } = task.Status
      if (!running.has(task.ID) || State !== 'shutdown' || Failure !== 'hook') continue
      failures.push(`${containerName(names.get(task.ServiceID ?? '') ?? '', task)}: ${Err}`)
    }
    return failures
  }
}
