// The part of `skep migrate --undo` that makes Docker's swarm start each task again, on the node that has its data.
// Docker's scheduler ignores local volumes, so the undo pins each such service to its nodes with constraints. That
// update overwrites the service's `PreviousSpec`, so the undo then restores it, to keep `docker service rollback`
// working. Each action is recorded in the undo's `Order` under a name, such as `pin`, so that it runs only once. See
// DESIGN.md.
import { isDeepStrictEqual } from 'node:util'
import { sleep, type Env } from '../env/env.js'
import { normaliseServiceSpec } from '../manager/control/services/normalise.js'
import { errorText } from '../model/errors.js'
import type { ServiceSpec, TaskSpec } from '../model/spec/index.js'
import { tolerating } from '../client/client.js'
import { DaemonError } from '../client/daemon-client.js'
import type { DockerApi } from './docker-api.js'
import { limitPolling, type Order } from './order.js'
import {
  isRenumbered,
  isSpread,
  keepsPreviousSpec,
  constrainToPlacement,
  specForRestart,
} from './plan/placements.js'
import { dropsOldTasks, canRestoreBeforePlacement, type ServiceSpecs } from './plan/previous-specs.js'
import type { ServicePlacement } from './protocol.js'
import {
  isActive,
  isDesired,
  readNodes,
  readServices,
  readTasks,
  setAvailability,
  type ApiTask,
} from './swarm-objects.js'

/** How long to wait for Docker to replace or schedule tasks. A task may be stuck for unrelated reasons. */
const placementTimeoutMs = 30_000
/**
 * How long to wait for Docker's orchestrator to react to an update. The API does not show when it has, but it needs
 * only a few milliseconds.
 */
const orchestratorMs = 1000

const getConfigName = ({ serviceId }: ServicePlacement) => `skep-undo-${serviceId}`
const isConflict = (error: unknown) => errorText(error).includes('update out of sequence')
const normalised = (TaskTemplate: TaskSpec = {}) => normaliseServiceSpec({ TaskTemplate }).TaskTemplate

/**
 * Changes Docker's services. It edits their raw specs, because a newer Docker may have fields that Skep lacks.
 *
 * It works around a flaw of Docker: if a service is updated while one of its tasks is pending, and the update does not
 * replace that task, the task is never scheduled. So each service's last update while the nodes are paused must create
 * all its pending tasks.
 */
export class DockerServices {
  readonly #env: Env
  readonly #dockerd: DockerApi
  readonly #order: Order

  constructor(env: Env, dockerd: DockerApi, order: Order) {
    this.#env = env
    this.#dockerd = dockerd
    this.#order = order
  }

  /**
   * Constrains a service to the nodes that have its data. All nodes must be paused. A service with data on several
   * nodes is scaled to zero, and `scaleUp` later starts its replicas one by one.
   */
  async pin(placement: ServicePlacement): Promise<void> {
    await this.#once('choose', placement, async () => {
      if (await this.#needsUpdate(placement))
        await this.#once('chosen', placement, () => this.#saveSpecs(placement))
    })
    if (!this.#hasDone('chosen', placement) || this.#hasDone('previous', placement)) return
    await this.#once('pin', placement, async () => {
      const specs = await this.#pinned(placement, isSpread(placement) ? 0 : placement.replicas)
      const { Spec } = specs
      // Scaling to zero would stop the tasks that still run, or make the replicas mount other volumes.
      const keepsSlots = !isSpread(placement) && (this.#order.saved.isEarly || isRenumbered(placement))
      if (!keepsSlots) await this.#empty(placement, Spec)
      if (!isSpread(placement) && !keepsSlots && canRestoreBeforePlacement(specs))
        return this.#once('previous', placement, () => this.#restorePrevious(placement, false))
      await this.#update(placement, Spec)
      if (keepsSlots) await this.#settles(placement)
    })
  }

  /**
   * Restores the previous specs that `pin` could not. Docker may stop one replica of each service for that, so the
   * nodes are paused meanwhile. Calls must not overlap.
   * @param placements a service with data on several nodes must be passed alone.
   */
  async restorePrevious(placements: readonly ServicePlacement[]): Promise<void> {
    const { activeIds } = this.#order
    const due = placements.filter(
      (placement) => this.#hasDone('chosen', placement) && !this.#hasDone('seal', placement),
    )
    const each = (name: string, work: (placement: ServicePlacement) => Promise<unknown>) =>
      Promise.all(due.map((placement) => this.#once(name, placement, () => work(placement))))
    await each('place', async (placement) => {
      if (this.#hasDone('previous', placement) || (await this.#arePlaced(placement, placement.replicas)))
        return
      // Another update would leave the waiting tasks waiting forever.
      await this.#warnLost(placement, 'it has tasks without a node')
      await this.#once('previous', placement)
    })
    const setNodes = (change: Parameters<typeof setAvailability>[2]) =>
      this.#order.until(() => setAvailability(this.#dockerd, activeIds, change).then(() => true))
    if (due.some((placement) => !this.#hasDone('previous', placement))) await setNodes(['active', 'pause'])
    await each('previous', (placement) => this.#restorePrevious(placement, true))
    await each('resume', async (placement) => {
      // The node of the stopped replica becomes active first, so that the replica can start nowhere else.
      const slots = isSpread(placement)
        ? (await this.#waitingTasks(placement)).map(({ Slot = 0 }) => Slot)
        : []
      const first = activeIds.filter((id) => slots.some((slot) => placement.nodeIds[slot - 1] === id))
      await setAvailability(this.#dockerd, first, ['pause', 'active'])
      if (first.length > 0) await this.#arePlaced(placement, placement.replicas)
    })
    if (due.length > 0) await setNodes(['pause', 'active'])
    await each('seal', async (placement) => {
      if (!this.#hasDone('emptied', placement)) return
      await this.#scaleUp(placement, 'rescale')
      // Repeat the last update, so that the previous spec has the full replica count too. Otherwise a rollback would
      // scale the service down.
      await this.#update(placement, (await this.#pinned(placement, placement.replicas)).Spec)
    })
  }

  /** Starts the replicas of a service with data on several nodes one by one, so that each slot gets its own node. */
  async scaleUp(placement: ServicePlacement): Promise<void> {
    if (this.#hasDone('chosen', placement) && isSpread(placement)) await this.#scaleUp(placement, 'scale')
  }

  /** Deletes the saved specs. */
  async forget(placement: ServicePlacement): Promise<void> {
    await this.#once('forget', placement, async () => {
      await tolerating([404], this.#dockerd.send('DELETE', `/configs/${getConfigName(placement)}`))
    })
  }

  async #scaleUp(placement: ServicePlacement, name: string): Promise<void> {
    const first = isSpread(placement) ? 1 : placement.replicas
    for (let replicas = first; replicas <= placement.replicas; replicas++) {
      await this.#once(`${name} ${replicas}`, placement, async () => {
        await this.#update(placement, (await this.#pinned(placement, replicas)).Spec)
        await this.#arePlaced(placement, replicas)
      })
    }
  }

  /** Scales a replicated service to zero. Unlike other updates, this removes all its tasks at once. */
  async #empty(placement: ServicePlacement, spec: ServiceSpec): Promise<void> {
    if (spec.Mode?.Replicated === undefined) return
    await this.#update(placement, { ...spec, Mode: { Replicated: { Replicas: 0 } } })
    await this.#order.until(async () => !(await this.#tasks(placement)).some(isDesired))
  }

  /**
   * Runs `work` until it succeeds or a user has removed the service, and then records `name` as done for this service.
   * Without `work`, it only sets that flag.
   */
  #once(
    name: string,
    { serviceId }: ServicePlacement,
    work = (): Promise<unknown> => Promise.resolve(),
  ): Promise<void> {
    return this.#order.once(`${name} ${serviceId}`, async () => {
      try {
        await work()
      } catch (error) {
        const services = await readServices(this.#dockerd)
        if (services.some(({ ID }) => ID === serviceId)) throw error
      }
      return true
    })
  }

  #hasDone(name: string, { serviceId }: ServicePlacement): boolean {
    return this.#order.hasDone(`${name} ${serviceId}`)
  }

  async #needsUpdate(placement: ServicePlacement): Promise<boolean> {
    // If the specs are already saved, an earlier undo on another manager has begun to change this service.
    if ((await tolerating([404], this.#savedSpecs(placement))) !== undefined) return true
    const { Spec } = await this.#read(placement)
    // If no host has stopped its tasks, only a service with a crashed task needs a constraint. A pending task is the
    // sign of a crash, unless the service was scaled up: new replicas have no data to return to.
    const hasCrashed =
      (await this.#waitingTasks(placement)).length > 0 &&
      (Spec.Mode?.Replicated?.Replicas ?? 0) <= placement.replicas
    if (this.#order.saved.isEarly && !hasCrashed) return false
    const constrained = constrainToPlacement(Spec, placement, 0, await this.#nodeIds())
    return !isDeepStrictEqual(specForRestart(constrained), Spec)
  }

  /** Saves a service's specs in Docker's own store. There they are encrypted, and any manager can continue the undo. */
  async #saveSpecs(placement: ServicePlacement): Promise<void> {
    const { Spec, PreviousSpec } = await this.#read(placement)
    const Data = Buffer.from(JSON.stringify({ Spec, PreviousSpec })).toString('base64')
    await tolerating(
      [409],
      this.#dockerd.send('POST', '/configs/create', { Name: getConfigName(placement), Data }),
    )
  }

  async #savedSpecs(placement: ServicePlacement): Promise<ServiceSpecs> {
    const config = (await this.#dockerd.send('GET', `/configs/${getConfigName(placement)}`)) as {
      readonly Spec: { readonly Data: string }
    }
    return JSON.parse(Buffer.from(config.Spec.Data, 'base64').toString()) as ServiceSpecs
  }

  /**
   * Returns the saved current and previous specs, with the constraints added. If there is no previous spec to keep,
   * both results are the current spec.
   */
  async #pinned(placement: ServicePlacement, replicas: number): Promise<Required<ServiceSpecs>> {
    const saved = await this.#savedSpecs(placement)
    const previous = keepsPreviousSpec(placement) ? (saved.PreviousSpec ?? saved.Spec) : saved.Spec
    const nodeIds = await this.#nodeIds()
    const pin = (spec: ServiceSpec) =>
      specForRestart(constrainToPlacement(spec, placement, replicas, nodeIds), saved.Spec)
    return { Spec: pin(saved.Spec), PreviousSpec: pin(previous) }
  }

  /**
   * Sets a service's previous spec. Docker's API cannot do that directly, so this updates the service to the previous
   * spec and back, while the nodes are paused.
   * @param isPlaced whether the service's tasks already have nodes.
   */
  async #restorePrevious(placement: ServicePlacement, isPlaced: boolean): Promise<void> {
    const { Spec, PreviousSpec } = await this.#pinned(placement, placement.replicas)
    if (this.#hasDone('emptied', placement)) return this.#empty(placement, Spec)
    // If the service's `UpdateConfig` would keep tasks of the previous spec alive, return with a rollback instead of an
    // update. That swaps the two specs just as well, but follows `RollbackConfig`.
    const rollsBack =
      isPlaced &&
      !dropsOldTasks(Spec.UpdateConfig) &&
      !isDeepStrictEqual(Spec.TaskTemplate, PreviousSpec.TaskTemplate)
    if (rollsBack) await this.#update(placement, Spec)
    const refusal = await this.#update(placement, PreviousSpec).catch((error: unknown) => {
      if (error instanceof DaemonError && error.status < 500) return error.message
      throw error
    })
    if (refusal === undefined) {
      // Let Docker finish creating the tasks of the first update. Otherwise the second update could miss one.
      await sleep(this.#env, orchestratorMs)
      await this.#update(placement, Spec, rollsBack ? '&rollback=previous' : '')
      if (await this.#settles(placement)) return
    }
    await this.#warnLost(placement, refusal ?? 'Docker would have started tasks with it')
    if (refusal !== undefined && isPlaced) return
    await this.#once('emptied', placement)
    await this.#empty(placement, Spec)
  }

  #warnLost({ name }: ServicePlacement, reason: string): Promise<void> {
    return this.#order.warn([`Do not roll ${name} back. It has lost its previous spec: ${reason}`])
  }

  /**
   * Waits until the service's old tasks have stopped, and all its pending tasks have the current spec. The first wait
   * is needed because, after two updates in a row, Docker no longer makes a new task wait for the old one that uses the
   * same data.
   * @returns false if a task with another spec still waits.
   */
  async #settles(placement: ServicePlacement): Promise<boolean> {
    const { plan, hosts } = this.#order
    const graceMs = (plan.graceSeconds[placement.serviceId] ?? 0) * 1000
    const isStopping = (task: ApiTask) =>
      !isDesired(task) && isActive(task) && hosts.some(({ nodeId }) => nodeId === task.NodeID)
    const haveStopped = async () =>
      placement.nodeIds.length === 0 || !(await this.#tasks(placement)).some(isStopping)
    const areCurrent = async () => {
      const [service] = await readServices(this.#dockerd, { id: [placement.serviceId] })
      const template = normalised(service?.Spec.TaskTemplate)
      const waiting = await this.#waitingTasks(placement)
      return waiting.every(({ Spec }) => isDeepStrictEqual(normalised(Spec), template))
    }
    await sleep(this.#env, orchestratorMs)
    await this.#waitFor(haveStopped, graceMs + placementTimeoutMs)
    return this.#waitFor(areCurrent)
  }

  #arePlaced(placement: ServicePlacement, replicas: number): Promise<boolean> {
    const isPlaced = (task: ApiTask) => isDesired(task) && task.NodeID !== undefined
    return this.#waitFor(async () => (await this.#tasks(placement)).filter(isPlaced).length >= replicas)
  }

  /** Polls `condition`. Resolves with true once it holds, or with false after the timeout. */
  async #waitFor(condition: () => Promise<boolean>, timeoutMs = placementTimeoutMs): Promise<boolean> {
    let isMet = false
    async function check(): Promise<boolean> {
      isMet = await condition()
      return isMet
    }
    await this.#order.until(limitPolling(this.#env, timeoutMs, check))
    return isMet
  }

  #tasks({ serviceId }: ServicePlacement) {
    return tolerating([404], readTasks(this.#dockerd, { service: [serviceId] })).then((tasks = []) => tasks)
  }

  async #waitingTasks(placement: ServicePlacement) {
    return (await this.#tasks(placement)).filter((task) => isDesired(task) && task.NodeID === undefined)
  }

  async #nodeIds(): Promise<readonly string[]> {
    return (await readNodes(this.#dockerd)).map(({ ID }) => ID).sort()
  }

  async #read({ serviceId }: ServicePlacement) {
    return (await this.#dockerd.send('GET', `/services/${serviceId}`)) as ServiceSpecs & {
      readonly Version: { readonly Index: number }
    }
  }

  /** Retries at once after a conflict, because Docker's updater writes to the service too. */
  async #update(placement: ServicePlacement, spec: ServiceSpec, query = ''): Promise<undefined> {
    const { Version } = await this.#read(placement)
    try {
      await this.#dockerd.send(
        'POST',
        `/services/${placement.serviceId}/update?version=${Version.Index}${query}`,
        spec,
      )
    } catch (error) {
      if (!isConflict(error)) throw error
      await this.#update(placement, spec, query)
    }
  }
}
