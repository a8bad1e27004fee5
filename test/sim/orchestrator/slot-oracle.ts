// Judges the slots of one service by what its programs have done. It imports none of the orchestrator's predicates.
import { groupBy } from '../../../src/env/group-by.js'
import type { LoopFactory } from '../../../src/manager/loop/loop.js'
import type { Service, Task } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'

const { Ready, Starting, Running } = TaskState

/** Each release has its own image, such as `crashes:4`. The tags count up. */
const tagOf = (image = '') => Number(image.split(':')[1])
const imageOf = ({ spec }: Task) => spec.ContainerSpec?.Image ?? ''
const works = (task: Task) => imageOf(task).startsWith('app')
const slotOf = ({ slot, nodeId = '' }: Task) => (slot === 0 ? nodeId : String(slot))
const isLive = ({ desiredState }: Task) => desiredState <= Running

export class SlotOracle {
  readonly violations: string[] = []
  /** The programs of each slot that were prepared and told to start, oldest first. */
  readonly #starts = new Map<string, Task[]>()
  /** The images that cannot start, but seemed to have started on data when the spec changed. New slots get these. */
  readonly #onData = new Set<string>()
  /** The highest tag that has run on each slot's data since the last rollback. */
  readonly #dataTags = new Map<string, number>()
  /** The highest tag that a rollback has given up. Older programs may run on its data. */
  #undoneTag = 0
  /** Set if each slot has its own data, and stops its old task first. */
  protectsData = false

  readonly loop: LoopFactory = ({ store: { view } }) => ({
    name: 'oracle',
    onChange: ({ table, before, after }) => {
      if (table === 'services' && before && after) this.#noteSpec(before, after)
      if (table !== 'tasks' || after === undefined) return
      this.#noteStart(after)
      if (after.status.state === Running && before?.status.state !== Running) this.#checkData(after)
      this.#checkRoles(view.tasks.unsorted().filter((task) => slotOf(task) === slotOf(after) && isLive(task)))
    },
    tick: () => undefined,
  })

  /** Lists the slots that do not serve, although the last program that has started in them is not broken. */
  listFailingSlots(tasks: readonly Task[]): readonly string[] {
    const serves = (task: Task) => works(task) && task.status.state === Running
    return [...groupBy(tasks.filter(isLive), slotOf)].flatMap(([slot, live]) => {
      const last = this.#starts.get(slot)?.at(-1)
      const isBroken =
        (last !== undefined && !works(last)) || live.some((task) => this.#onData.has(imageOf(task)))
      return live.some(serves) || isBroken ? [] : slot
    })
  }

  #noteSpec(before: Service, after: Service): void {
    const [from = 0, to = 0] = [before, after].map(({ spec }) =>
      tagOf(spec.TaskTemplate?.ContainerSpec?.Image),
    )
    for (const task of before.spec === after.spec ? [] : [...this.#starts.values()].flat())
      if (imageOf(task).startsWith('no-user') && task.spec.ContainerSpec?.Mounts?.length)
        this.#onData.add(imageOf(task))
    if (to < from) this.#undoneTag = Math.max(this.#undoneTag, from)
  }

  /** A task counts as started once it may have, because a manager cannot know more until its node reports. */
  #noteStart(task: Task): void {
    if (task.desiredState !== Running) return
    const { state, failure } = task.status
    const starts = this.#starts.get(slotOf(task)) ?? []
    const others = starts.filter(({ id }) => id !== task.id)
    if (failure === 'start') this.#starts.set(slotOf(task), others)
    else if ((state === Ready || state === Starting) && others.length === starts.length)
      this.#starts.set(slotOf(task), [...starts, task])
  }

  #checkData(task: Task): void {
    const [tag, dataTag = 0] = [tagOf(imageOf(task)), this.#dataTags.get(slotOf(task))]
    if (this.protectsData && tag < dataTag && dataTag > this.#undoneTag)
      this.violations.push(`${imageOf(task)} runs on the data of release ${dataTag} in slot ${slotOf(task)}`)
    this.#dataTags.set(slotOf(task), tag)
  }

  #checkRoles(live: readonly Task[]): void {
    const candidates = live.filter(({ rollout }) => rollout?.role === 'candidate').length
    if (candidates > 1 || live.length - candidates > 1)
      this.violations.push(`a slot has too many current tasks or candidates: ${live.map(imageOf).join()}`)
  }
}
