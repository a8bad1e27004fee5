import { cronLabel } from '../../model/cron.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stack.js'
import { hasData } from '../compose/stack/local-data.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import { listTasks, logTail } from './log-tail.js'
import type { Expected } from './progress.js'

type Api = Pick<DaemonClient, 'json' | 'open'>

const notYetRunning = ['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready', 'starting']

/**
 * Notices the tasks with data that fail during a deployment. A running successor proves nothing about the data: after
 * a first start that failed halfway, the official database images skip their init scripts.
 */
export class DataFailures {
  readonly #api: Api
  readonly #services: readonly string[]
  /** IDs of the tasks that were running or had ended before the deployment. */
  readonly #former: ReadonlySet<string>

  private constructor(api: Api, services: readonly string[], former: ReadonlySet<string>) {
    this.#api = api
    this.#services = services
    this.#former = former
  }

  /** Call this before the deployment is stored. */
  static async watch(api: Api, stack: string, services: readonly ServiceSpec[]): Promise<DataFailures> {
    // A deployment does not run cron jobs.
    const names = services
      .filter((spec) => hasData(spec) && spec.Labels?.[cronLabel] === undefined)
      .map(({ Name = '' }) => Name)
    const tasks = names.length === 0 ? [] : await listTasks(api, { label: [`${stackLabel}=${stack}`] })
    const former = tasks.filter(({ Status }) => !notYetRunning.includes(Status.State))
    return new DataFailures(api, names, new Set(former.map(({ ID }) => ID)))
  }

  /** Describes the failures so far, with their logs. Returns no lines if there are none. */
  async report(expected: readonly Expected[]): Promise<readonly string[]> {
    const lines: string[] = []
    for (const { name, mustComplete } of expected.filter(({ name }) => this.#services.includes(name))) {
      const failures = mustComplete ? ['failed'] : ['failed', 'complete']
      const tasks = await listTasks(this.#api, { service: [name], '_up-to-date': ['true'] })
      const failed = tasks.filter(
        ({ ID, Status }) => !this.#former.has(ID) && failures.includes(Status.State),
      )
      if (failed.length === 0) continue
      lines.push(
        ...(await logTail(this.#api, name, failed)),
        `${name} has recovered, but a task with data failed during this deployment.`,
        'Check that data: many images skip their init scripts if an earlier start has begun them.',
      )
    }
    return lines
  }
}
