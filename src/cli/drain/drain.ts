import type { DaemonClient } from '../../client/daemon-client.js'
import { isInterruption } from '../deploy/timeout.js'
import { errorText } from '../../model/errors.js'
import { chooseNextMove, explainStrandedTasks } from '../../model/nodes/drain.js'
import { call } from '../../routes/call.js'
import type { VolumeMoveResponse } from '../../routes/schema/local-volumes.js'
import type { OperationResponse } from '../../routes/schema/long-operations.js'
import type { DrainPlan } from '../../routes/schema/placement.js'
import type { NodeResponse } from '../../routes/schema/types.js'
import type { ShortPath } from '../names/index.js'
import { progressLine, readWithRetries, watchOperation, watchParent } from '../operations/watch.js'
import { watchMove } from '../volume/move.js'
import { formatOutcome } from '../volume/text.js'

export interface DrainOptions {
  readonly moveData: boolean
  readonly wait: boolean
  readonly dryRun: boolean
  readonly format: 'text' | 'json'
  /** Shortens the name or path of a volume for display. */
  readonly short: ShortPath
  /** Is called when the leader has taken the work over. */
  readonly onStart?: (plan: DrainPlan, operationId: string) => void
}

/** One run of `skep drain`. The leader moves the data and waits for the tasks, so it goes on if this run ends. */
export class Drain {
  readonly #client: DaemonClient
  readonly #name: string
  readonly #options: DrainOptions
  readonly #show: (line: string) => void
  readonly #results: VolumeMoveResponse[] = []
  readonly #errors: string[] = []

  constructor(client: DaemonClient, name: string, options: DrainOptions) {
    this.#client = client
    this.#name = name
    this.#options = options
    this.#show = progressLine()
  }

  /** @returns the plan and its results. */
  async perform() {
    const { dryRun, moveData, wait, short } = this.#options
    const { ID, Spec } = await this.#node(this.#name)
    const plan = await this.#plan(ID)
    const refusal = Spec.Availability === 'drain' ? undefined : explainStrandedTasks(this.#name, plan.tasks)
    for (const move of plan.moves) this.#say(moveText(move, short))
    if (dryRun) {
      this.#report(plan)
      this.#say('Nothing was changed.')
    } else if (refusal !== undefined) {
      this.#report(plan)
      this.#fail(refusal)
    } else if (moveData || wait) await this.#runOperation(ID, plan)
    else await this.#markDrained(ID, plan)
    return { ...plan, results: this.#results, errors: this.#errors }
  }

  /** Moves only the data that `choose` returns, and does not drain the node. It prints the moves that fail. */
  async moveData(from: string, choose: (plan: DrainPlan) => DrainPlan['moves']): Promise<void> {
    for (;;) {
      const next = chooseNextMove(choose(await this.#plan(from)), this.#results)
      if (next === undefined) return
      try {
        const { id } = await call(this.#client, 'POST /skep/v1/volume-moves', { query: { ...next, from } })
        await this.#followMove(id)
      } catch (error) {
        if (isInterruption(error)) throw error
        // The swarm has changed since the plan. The services wait for their node, as they do without a move.
        return this.#say(errorText(error))
      }
    }
  }

  /** A drain without data and without a wait is one write, which also works in the middle of an upgrade. */
  async #markDrained(id: string, plan: DrainPlan): Promise<void> {
    this.#report(plan)
    const { Version, Spec } = await this.#node(id)
    const json = { ...Spec, Availability: 'drain' }
    await call(this.#client, 'POST /nodes/{id}/update', { id, query: { version: Version.Index }, json })
    this.#say(`${this.#name} is being drained.`)
  }

  async #runOperation(id: string, plan: DrainPlan): Promise<void> {
    const { moveData, wait } = this.#options
    const client = this.#client
    if (!moveData) this.#report(plan)
    const { operationId } = await call(client, 'POST /skep/v1/nodes/{id}/drain', { id, query: { moveData } })
    this.#options.onStart?.(plan, operationId)
    const isStopping = ({ step }: OperationResponse) => step === 'stopping'
    const drained = await watchParent(
      client,
      operationId,
      this.#show,
      (id) => this.#followMove(id),
      isStopping,
    )
    if (drained.state === 'undone') {
      const left = await this.#plan(id)
      if (left.obstacles.length > 0) this.#report(left)
      return this.#fail(`${drained.message}.`)
    }
    if (moveData) this.#report({ ...plan, obstacles: [] })
    this.#say(`${this.#name} is being drained.`)
    const { state, message, warnings } =
      (wait && (await watchOperation(client, operationId, this.#show))) || drained
    for (const warning of warnings) this.#fail(`${warning}.`)
    if (state === 'undone') this.#fail(`${message}.`)
    else if (wait) this.#say(`${message}.`)
  }

  async #followMove(id: string): Promise<void> {
    const result = await watchMove(this.#client, id, this.#show)
    this.#results.push(result)
    this.#say(formatOutcome(result, this.#options.short))
  }

  /** Prints what cannot move, or else what happens to each task. */
  #report({ tasks, obstacles, outage }: DrainPlan): void {
    for (const { name, users, reason } of obstacles)
      this.#fail(`Cannot move ${this.#options.short(name)} of ${users.join(', ')}: ${reason}.`)
    if (obstacles.length > 0) return
    for (const { taskName, outcome, reason } of tasks)
      if (this.#options.dryRun || outcome !== 'move with its data')
        this.#say(`${taskName} will ${outcome}${reason && `: ${reason}`}`)
    if (this.#options.dryRun && outage !== undefined) this.#say(outage)
  }

  #node(ref: string): Promise<NodeResponse> {
    return call(this.#client, 'GET /nodes/{id}', { id: ref })
  }

  #plan(nodeId: string): Promise<DrainPlan> {
    // Only a dry run needs the plan to query the nodes. A real move makes those checks when it starts.
    const { moveData, dryRun: askNodes } = this.#options
    const request = { id: nodeId, query: { moveData, askNodes } }
    return readWithRetries(
      () => call(this.#client, 'POST /skep/v1/nodes/{id}/drain/plan', request),
      this.#show,
    )
  }

  #say(line: string): undefined {
    console.log(line)
  }

  #fail(line: string): void {
    this.#errors.push(line)
    console.error(line)
  }
}

export function moveText(
  { volumes, users, targets: [target] }: DrainPlan['moves'][number],
  short: ShortPath,
): string {
  const replaced = target?.replace === true ? ', which keeps its old copy under another name' : ''
  return `${volumes.map(short).join(', ')} of ${users.join(', ')} will move to ${target?.hostname}${replaced}`
}
