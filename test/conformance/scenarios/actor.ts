import type { DockerCli } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import type { Reply } from '../../lib/clients/http-client.js'

/** A daemon that scenarios run against. */
export interface ScenarioTarget {
  readonly docker: DockerCli
  readonly request: (method: string, path: string) => Promise<Reply>
}

/** The parts of Docker's task object that are compared. */
export interface TaskObject {
  readonly ID: string
  readonly ServiceID: string
  readonly CreatedAt: string
  readonly Slot?: number
  readonly NodeID?: string
  readonly DesiredState: string
  readonly Status: {
    readonly State: string
    readonly Message?: string
    readonly Err?: string
    readonly ContainerStatus?: { readonly ContainerID?: string; readonly ExitCode?: number }
  }
}

/** The numbers of a service's tasks, by condition. */
export interface Counts {
  readonly live: number
  readonly running: number
  readonly pending: number
  readonly failed: number
  readonly complete: number
  readonly rejected: number
  readonly stopped: number
}

/** The observed result of one CLI command. */
export interface CommandSeen {
  readonly command: string
  readonly code: number | null
  /** The last lines of the CLI's progress output, starting at its final count. */
  readonly ends: readonly string[]
  readonly stderr: string
  /** The service's update status after the command has returned. */
  readonly updateStatus: string
}

/** Runs one scenario against one daemon, and records the CLI's output. */
export class Actor {
  readonly name: string
  readonly seen: CommandSeen[] = []
  readonly #stage: ScenarioTarget
  #serviceId = ''

  constructor(stage: ScenarioTarget, name: string) {
    this.#stage = stage
    this.name = name
  }

  get serviceId(): string {
    return this.#serviceId
  }

  async create(flags: readonly string[], image: readonly string[]): Promise<void> {
    const isJob = flags.some((flag) => flag.endsWith('-job'))
    const monitor = isJob ? [] : ['--update-monitor', '1s', '--rollback-monitor', '1s']
    const common = ['--name', this.name, '--no-resolve-image', '--stop-signal', 'SIGKILL', ...monitor]
    const stdout = await this.service('create', [...common, ...flags, ...image])
    this.#serviceId = stdout.split('\n')[0] ?? ''
  }

  async update(flags: readonly string[]): Promise<void> {
    await this.service('update', ['--no-resolve-image', ...flags, this.name])
  }

  /** Runs `docker service VERB`. @returns its stdout. */
  async service(verb: string, args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.#stage.docker.run(['service', verb, ...args])
    const updateStatus = await this.#updateStatus()
    this.seen.push({
      command: verb,
      code,
      ends: endOf(this.#normalised(stdout), updateStatus),
      stderr: this.#normalised(stderr),
      updateStatus,
    })
    return stdout
  }

  /** Changes the availability of the swarm's only node. */
  async node(availability: 'active' | 'pause' | 'drain'): Promise<void> {
    const id = (await this.#stage.docker.ok('info --format {{.Swarm.NodeID}}')).trim()
    await this.#stage.docker.ok(`node update --availability ${availability} ${id}`)
  }

  async tasks(): Promise<readonly TaskObject[]> {
    const filters = encodeURIComponent(JSON.stringify({ service: [this.name] }))
    const { status, text } = await this.#stage.request('GET', `/tasks?filters=${filters}`)
    if (status !== 200) throw new Error(`${text}\n${JSON.stringify(this.seen)}`)
    return JSON.parse(text) as TaskObject[]
  }

  /** Waits until the tasks have stopped changing, and returns them. */
  async quietTasks(): Promise<readonly TaskObject[]> {
    return eventually(`the tasks of ${this.name} to be quiet`, async () => {
      const tasks = await this.tasks()
      if (tasks.every(isQuiet)) return tasks
      throw new Error(JSON.stringify(tasks.map(({ DesiredState, Status }) => [DesiredState, Status])))
    })
  }

  /** Waits until the task counts satisfy `isSo`. */
  async settled(isSo: (counts: Counts) => boolean): Promise<void> {
    await eventually(`the tasks of ${this.name} to settle`, async () => {
      const tasks = await this.tasks()
      if (isSo(count(tasks))) return true
      throw new Error(JSON.stringify(tasks.map(({ DesiredState, Status }) => [DesiredState, Status])))
    })
  }

  async killContainer(): Promise<void> {
    const id = (await this.tasks())[0]?.Status.ContainerStatus?.ContainerID ?? ''
    await this.#stage.docker.ok(`kill ${id}`)
  }

  async remove(): Promise<void> {
    await this.#stage.docker.ok(`service rm ${this.name}`)
  }

  /** Waits for the service's update, if there is one, and returns its final status. */
  async #updateStatus(): Promise<string> {
    return eventually(`the update of ${this.name} to end`, async () => {
      const { status, text } = await this.#stage.request('GET', `/services/${this.name}`)
      if (status !== 200) return 'no service'
      const { UpdateStatus } = JSON.parse(text) as {
        readonly UpdateStatus?: { readonly State?: string; readonly Message?: string }
      }
      const { State = '', Message = '' } = UpdateStatus ?? {}
      if (State === 'updating' || State === 'rollback_started') return undefined
      return this.#normalised(`${State}: ${Message}`)
    })
  }

  #normalised(text: string): string {
    return text.replaceAll(/\b[0-9a-z]{25}\b/g, 'ID').replaceAll(this.name, 'NAME')
  }
}

/**
 * Extracts the stable end of the CLI's progress output: the last count, if it covers all tasks, and the last line.
 *
 * The rest depends on timing. A partial count may include a container that exited immediately. The CLI mentions a
 * rollback only if it ends before the CLI's own monitoring period, which is equally long. After an update, the CLI
 * exits as soon as it reads that the update is complete, even in the middle of a count.
 */
function endOf(stdout: string, updateStatus: string): readonly string[] {
  const lines = stdout
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => line.replace(/^overall progress: (\d+) out of (?!\1 )/, 'overall progress: some out of '))
  const [, total] = /^overall progress: some out of (\d+) tasks$/.exec(lines.at(-1) ?? '') ?? []
  if (total !== undefined && updateStatus.startsWith('completed: ')) {
    return [`overall progress: ${total} out of ${total} tasks`, 'verify: Service NAME converged']
  }
  const [, rollback] = /^rollback_completed: (.+)/.exec(updateStatus) ?? []
  const isNamed = rollback === undefined || lines.at(-1) !== 'verify: Service NAME converged'
  const last = isNamed ? lines.at(-1) : `rollback: ${rollback}`
  const counts = lines.filter((line) => line.startsWith('overall progress: '))
  return [...counts.slice(-1), ...(last === undefined ? [] : [last])]
}

/** True if the task will not change again on its own. */
function isQuiet({ DesiredState, Status: { State, Err = '' } }: TaskObject): boolean {
  switch (State) {
    case 'running':
      return DesiredState === 'running'
    case 'complete':
      return DesiredState === 'complete' || DesiredState === 'shutdown'
    case 'failed':
    case 'rejected':
    case 'shutdown':
      return DesiredState === 'shutdown'
    default:
      return State === 'pending' && Err !== '' && DesiredState !== 'ready'
  }
}

function count(tasks: readonly TaskObject[]): Counts {
  const isLive = ({ DesiredState }: TaskObject) => !['shutdown', 'remove'].includes(DesiredState)
  const live = tasks.filter(isLive)
  const inState = (list: readonly TaskObject[], state: string) =>
    list.filter(({ Status }) => Status.State === state).length
  return {
    live: live.length,
    running: inState(live, 'running'),
    pending: live.filter(({ Status }) => Status.State === 'pending' && (Status.Err ?? '') !== '').length,
    failed: inState(tasks, 'failed'),
    complete: inState(tasks, 'complete'),
    rejected: inState(tasks, 'rejected'),
    stopped: inState(tasks, 'shutdown'),
  }
}
