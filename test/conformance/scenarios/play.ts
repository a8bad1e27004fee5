import { Actor, type CommandSeen, type ScenarioTarget, type TaskObject } from './actor.js'
import type { Scenario } from './scenarios.js'

/** The history of one slot: the final state of each of its tasks, oldest first. */
export type SlotHistory = readonly string[]

export interface ScenarioResult {
  readonly commands: readonly CommandSeen[]
  /** Sorted independently of slot numbers, because the order in which slots are updated is not guaranteed. */
  readonly slots: readonly SlotHistory[]
  /** The states and messages observed for each task, in order. */
  readonly steps: ReadonlyMap<string, readonly Step[]>
}

export interface Step {
  readonly state: string
  readonly message: string
  readonly err: string
}

/** Runs scenarios, a few at a time, and records the states of all tasks meanwhile. */
export async function play(
  stage: ScenarioTarget,
  scenarios: readonly Scenario[],
  atATime: number,
): Promise<ReadonlyMap<string, ScenarioResult>> {
  const watcher = new Watcher(stage)
  const watching = watcher.run()
  const stories = new Map<string, ScenarioResult>()
  const queue = [...scenarios.entries()]
  const work = async () => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const [at, scenario] = next
      const actor = new Actor(stage, `scene-${at}`)
      try {
        await scenario.run(actor)
      } catch (error) {
        throw new Error(`${scenario.name}: ${JSON.stringify(actor.seen)}`, { cause: error })
      }
      const slots = slotsOf(await actor.quietTasks())
      await actor.remove()
      stories.set(scenario.name, { commands: actor.seen, slots, steps: watcher.stepsOf(actor.serviceId) })
    }
  }
  try {
    await Promise.all(Array.from({ length: atATime }, work))
  } finally {
    watcher.stop()
    await watching
  }
  return stories
}

/** Polls all tasks to record their states. It can miss short-lived states. */
class Watcher {
  readonly #stage: ScenarioTarget
  readonly #steps = new Map<string, Map<string, Step[]>>()
  #over = false

  constructor(stage: ScenarioTarget) {
    this.#stage = stage
  }

  stop(): void {
    this.#over = true
  }

  stepsOf(serviceId: string): ReadonlyMap<string, readonly Step[]> {
    return this.#steps.get(serviceId) ?? new Map()
  }

  async run(): Promise<void> {
    while (!this.#over) {
      const { text } = await this.#stage.request('GET', '/tasks')
      for (const task of JSON.parse(text) as TaskObject[]) this.#note(task)
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
  }

  #note({ ID, ServiceID, Status }: TaskObject): void {
    let tasks = this.#steps.get(ServiceID)
    if (tasks === undefined) this.#steps.set(ServiceID, (tasks = new Map()))
    let steps = tasks.get(ID)
    if (steps === undefined) tasks.set(ID, (steps = []))
    const step = { state: Status.State, message: Status.Message ?? '', err: Status.Err ?? '' }
    const last = steps.at(-1)
    if (last?.state !== step.state || last.message !== step.message || last.err !== step.err) steps.push(step)
  }
}

function slotsOf(tasks: readonly TaskObject[]): readonly SlotHistory[] {
  const slots = new Map<string, TaskObject[]>()
  for (const task of tasks.toSorted((a, b) => (a.CreatedAt < b.CreatedAt ? -1 : 1))) {
    const slot = task.Slot === undefined ? (task.NodeID ?? '') : String(task.Slot)
    slots.set(slot, [...(slots.get(slot) ?? []), task])
  }
  return [...slots.values()].map((slot) => slot.map(describe)).sort((a, b) => (a.join() < b.join() ? -1 : 1))
}

function describe({ DesiredState, Status }: TaskObject): string {
  const { State, Message = '', Err = '', ContainerStatus } = Status
  // Docker reports a container status even if the container was never created.
  const exit = (ContainerStatus?.ContainerID ?? '') === '' ? '' : ` exit ${ContainerStatus?.ExitCode ?? 0}`
  // Strip the reason that skepd appends, because it depends on the machine's network.
  const error = Err.replace(/^(No such image: \S+) \(.+\)$/, '$1')
  return `${DesiredState} ${State} '${Message}' '${error}'${exit}`
}
