// The part of an undo that makes Docker start each task again, on the node that has its data. See DESIGN.md.
import { isDeepStrictEqual } from 'node:util'
import { sleep, type Env } from '../env/env.js'
import { normaliseServiceSpec } from '../manager/control/services/normalise.js'
import { errorText } from '../model/errors.js'
import type { ServiceSpec, TaskSpec } from '../model/spec/index.js'
import { tolerating } from '../client/client.js'
import { DaemonError } from '../client/daemon-client.js'
import type { DockerApi } from './docker-api.js'
import { limited, type Order } from './order.js'
import { isRenumbered, isSpread, keepsPreviousSpec, specAtHome, specForRestart } from './plan/homes.js'
import { dropsOldTasks, restoresUnplaced, type ServiceSpecs } from './plan/previous-specs.js'
import type { ServiceHome } from './protocol.js'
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
/** Docker's API does not show whether the orchestrator has seen an update. It needs a few milliseconds. */
const orchestratorMs = 1000

const getConfigName = ({ serviceId }: ServiceHome) => `skep-undo-${serviceId}`
const isConflict = (error: unknown) => errorText(error).includes('update out of sequence')
const normalised = (TaskTemplate: TaskSpec = {}) => normaliseServiceSpec({ TaskTemplate }).TaskTemplate

/**
 * Changes Docker's services. It edits their raw specs, because a newer Docker may have fields that Skep lacks.
 *
 * Docker never schedules a task that waits through an update which does not replace it. So each service's last update
 * while the nodes are paused must create all its waiting tasks.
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

  /** Pins a service to its data while all nodes are paused. A service with data on several nodes is scaled to zero. */
  async pin(home: ServiceHome): Promise<void> {
    await this.#once('choose', home, async () => {
      if (await this.#needsUpdate(home)) await this.#once('chosen', home, () => this.#saveSpecs(home))
    })
    if (!this.#hasDone('chosen', home) || this.#hasDone('previous', home)) return
    await this.#once('pin', home, async () => {
      const specs = await this.#pinned(home, isSpread(home) ? 0 : home.replicas)
      const { Spec } = specs
      // Scaling to zero would stop the tasks that still run, or make the replicas mount other volumes.
      const keepsSlots = !isSpread(home) && (this.#order.saved.isEarly || isRenumbered(home))
      if (!keepsSlots) await this.#empty(home, Spec)
      if (!isSpread(home) && !keepsSlots && restoresUnplaced(specs))
        return this.#once('previous', home, () => this.#restorePrevious(home, false))
      await this.#update(home, Spec)
      if (keepsSlots) await this.#settles(home)
    })
  }

  /**
   * Restores the previous specs that `pin` could not. Docker may stop one replica of each service for that, so the
   * nodes are paused meanwhile. Calls must not overlap.
   * @param homes may hold a service with data on several nodes only if it is the only one.
   */
  async restorePrevious(homes: readonly ServiceHome[]): Promise<void> {
    const { activeIds } = this.#order
    const due = homes.filter((home) => this.#hasDone('chosen', home) && !this.#hasDone('seal', home))
    const each = (name: string, work: (home: ServiceHome) => Promise<unknown>) =>
      Promise.all(due.map((home) => this.#once(name, home, () => work(home))))
    await each('place', async (home) => {
      if (this.#hasDone('previous', home) || (await this.#arePlaced(home, home.replicas))) return
      // Another update would leave the waiting tasks waiting forever.
      await this.#warnLost(home, 'it has tasks without a node')
      await this.#once('previous', home)
    })
    const setNodes = (change: Parameters<typeof setAvailability>[2]) =>
      this.#order.until(() => setAvailability(this.#dockerd, activeIds, change).then(() => true))
    if (due.some((home) => !this.#hasDone('previous', home))) await setNodes(['active', 'pause'])
    await each('previous', (home) => this.#restorePrevious(home, true))
    await each('resume', async (home) => {
      // The node of the stopped replica becomes active first, so that the replica can start nowhere else.
      const slots = isSpread(home) ? (await this.#waitingTasks(home)).map(({ Slot = 0 }) => Slot) : []
      const first = activeIds.filter((id) => slots.some((slot) => home.nodeIds[slot - 1] === id))
      await setAvailability(this.#dockerd, first, ['pause', 'active'])
      if (first.length > 0) await this.#arePlaced(home, home.replicas)
    })
    if (due.length > 0) await setNodes(['pause', 'active'])
    await each('seal', async (home) => {
      if (!this.#hasDone('emptied', home)) return
      await this.#scaleUp(home, 'rescale')
      // A rollback must not remove a replica.
      await this.#update(home, (await this.#pinned(home, home.replicas)).Spec)
    })
  }

  /** Starts the replicas of a service with data on several nodes one by one, so that each slot gets its own node. */
  async scaleUp(home: ServiceHome): Promise<void> {
    if (this.#hasDone('chosen', home) && isSpread(home)) await this.#scaleUp(home, 'scale')
  }

  /** Deletes the saved specs. */
  async forget(home: ServiceHome): Promise<void> {
    await this.#once('forget', home, async () => {
      await tolerating([404], this.#dockerd.send('DELETE', `/configs/${getConfigName(home)}`))
    })
  }

  async #scaleUp(home: ServiceHome, name: string): Promise<void> {
    for (let replicas = isSpread(home) ? 1 : home.replicas; replicas <= home.replicas; replicas++) {
      await this.#once(`${name} ${replicas}`, home, async () => {
        await this.#update(home, (await this.#pinned(home, replicas)).Spec)
        await this.#arePlaced(home, replicas)
      })
    }
  }

  /** Scales a replicated service to zero. Unlike other updates, this removes all its tasks at once. */
  async #empty(home: ServiceHome, spec: ServiceSpec): Promise<void> {
    if (spec.Mode?.Replicated === undefined) return
    await this.#update(home, { ...spec, Mode: { Replicated: { Replicas: 0 } } })
    await this.#order.until(async () => !(await this.#tasks(home)).some(isDesired))
  }

  /** Runs `work` until it succeeds or a user has removed the service, and saves that under `name`. */
  #once(
    name: string,
    { serviceId }: ServiceHome,
    work = (): Promise<unknown> => Promise.resolve(),
  ): Promise<void> {
    return this.#order.once(`${name} ${serviceId}`, () =>
      work().then(
        () => true,
        async (error: unknown) => {
          if ((await readServices(this.#dockerd)).some(({ ID }) => ID === serviceId)) throw error
          return true
        },
      ),
    )
  }

  #hasDone(name: string, { serviceId }: ServiceHome): boolean {
    return this.#order.hasDone(`${name} ${serviceId}`)
  }

  async #needsUpdate(home: ServiceHome): Promise<boolean> {
    // Another manager's undo has begun to change this service.
    if ((await tolerating([404], this.#savedSpecs(home))) !== undefined) return true
    const { Spec } = await this.#read(home)
    // If no host has stopped its tasks, only a service with a crashed task needs a constraint. A pending task is the
    // sign of a crash, unless the service was scaled up: new replicas have no data to return to.
    const hasCrashed =
      (await this.#waitingTasks(home)).length > 0 && (Spec.Mode?.Replicated?.Replicas ?? 0) <= home.replicas
    if (this.#order.saved.isEarly && !hasCrashed) return false
    return !isDeepStrictEqual(specForRestart(specAtHome(Spec, home, 0, await this.#nodeIds())), Spec)
  }

  /** Saves a service's specs in Docker's own store. There they are encrypted, and any manager can continue the undo. */
  async #saveSpecs(home: ServiceHome): Promise<void> {
    const { Spec, PreviousSpec } = await this.#read(home)
    const Data = Buffer.from(JSON.stringify({ Spec, PreviousSpec })).toString('base64')
    await tolerating(
      [409],
      this.#dockerd.send('POST', '/configs/create', { Name: getConfigName(home), Data }),
    )
  }

  async #savedSpecs(home: ServiceHome): Promise<ServiceSpecs> {
    const config = (await this.#dockerd.send('GET', `/configs/${getConfigName(home)}`)) as {
      readonly Spec: { readonly Data: string }
    }
    return JSON.parse(Buffer.from(config.Spec.Data, 'base64').toString()) as ServiceSpecs
  }

  /** Returns the saved specs with their constraints. Without a previous spec to keep, both are the current one. */
  async #pinned(home: ServiceHome, replicas: number): Promise<Required<ServiceSpecs>> {
    const saved = await this.#savedSpecs(home)
    const previous = (keepsPreviousSpec(home) ? saved.PreviousSpec : undefined) ?? saved.Spec
    const nodeIds = await this.#nodeIds()
    const pin = (spec: ServiceSpec) => specForRestart(specAtHome(spec, home, replicas, nodeIds), saved.Spec)
    return { Spec: pin(saved.Spec), PreviousSpec: pin(previous) }
  }

  /** Docker cannot set a previous spec. So the service gets it for a moment, while the nodes are paused. */
  async #restorePrevious(home: ServiceHome, isPlaced: boolean): Promise<void> {
    const { Spec, PreviousSpec } = await this.#pinned(home, home.replicas)
    if (this.#hasDone('emptied', home)) return this.#empty(home, Spec)
    // A rollback swaps the two specs just as well, and follows `RollbackConfig` instead of `UpdateConfig`.
    const rollsBack =
      isPlaced &&
      !dropsOldTasks(Spec.UpdateConfig) &&
      !isDeepStrictEqual(Spec.TaskTemplate, PreviousSpec.TaskTemplate)
    if (rollsBack) await this.#update(home, Spec)
    const refusal = await this.#update(home, PreviousSpec).catch((error: unknown) => {
      if (error instanceof DaemonError && error.status < 500) return error.message
      throw error
    })
    if (refusal === undefined) {
      // The second update would miss a task that the first creates at the same moment.
      await sleep(this.#env, orchestratorMs)
      await this.#update(home, Spec, rollsBack ? '&rollback=previous' : '')
      if (await this.#settles(home)) return
    }
    await this.#warnLost(home, refusal ?? 'Docker would have started tasks with it')
    if (refusal !== undefined && isPlaced) return
    await this.#once('emptied', home)
    await this.#empty(home, Spec)
  }

  #warnLost({ name }: ServiceHome, reason: string): Promise<void> {
    return this.#order.warn([`Do not roll ${name} back. It has lost its previous spec: ${reason}`])
  }

  /**
   * Waits until all waiting tasks have the service's spec, and for the tasks that are stopping: after two updates in a
   * row, Docker no longer makes a new task wait for the one that used its data.
   * @returns false if a task with another spec still waits.
   */
  async #settles(home: ServiceHome): Promise<boolean> {
    const { plan, hosts } = this.#order
    const graceMs = (plan.graceSeconds[home.serviceId] ?? 0) * 1000
    const isStopping = (task: ApiTask) =>
      !isDesired(task) && isActive(task) && hosts.some(({ nodeId }) => nodeId === task.NodeID)
    const haveStopped = async () => home.nodeIds.length === 0 || !(await this.#tasks(home)).some(isStopping)
    const areCurrent = async () => {
      const [service] = await readServices(this.#dockerd, { id: [home.serviceId] })
      const template = normalised(service?.Spec.TaskTemplate)
      const waiting = await this.#waitingTasks(home)
      return waiting.every(({ Spec }) => isDeepStrictEqual(normalised(Spec), template))
    }
    await sleep(this.#env, orchestratorMs)
    await this.#waitFor(haveStopped, graceMs + placementTimeoutMs)
    return this.#waitFor(areCurrent)
  }

  #arePlaced(home: ServiceHome, replicas: number): Promise<boolean> {
    const isPlaced = (task: ApiTask) => isDesired(task) && task.NodeID !== undefined
    return this.#waitFor(async () => (await this.#tasks(home)).filter(isPlaced).length >= replicas)
  }

  /** Resolves with false after the timeout. */
  async #waitFor(condition: () => Promise<boolean>, timeoutMs = placementTimeoutMs): Promise<boolean> {
    let holds = false
    await this.#order.until(limited(this.#env, timeoutMs, async () => (holds = await condition())))
    return holds
  }

  #tasks({ serviceId }: ServiceHome) {
    return tolerating([404], readTasks(this.#dockerd, { service: [serviceId] })).then((tasks = []) => tasks)
  }

  async #waitingTasks(home: ServiceHome) {
    return (await this.#tasks(home)).filter((task) => isDesired(task) && task.NodeID === undefined)
  }

  async #nodeIds(): Promise<readonly string[]> {
    return (await readNodes(this.#dockerd)).map(({ ID }) => ID).sort()
  }

  async #read({ serviceId }: ServiceHome) {
    return (await this.#dockerd.send('GET', `/services/${serviceId}`)) as ServiceSpecs & {
      readonly Version: { readonly Index: number }
    }
  }

  /** Retries at once after a conflict, because Docker's updater writes to the service too. */
  async #update(home: ServiceHome, spec: ServiceSpec, query = ''): Promise<undefined> {
    const { Version } = await this.#read(home)
    try {
      await this.#dockerd.send(
        'POST',
        `/services/${home.serviceId}/update?version=${Version.Index}${query}`,
        spec,
      )
    } catch (error) {
      if (!isConflict(error)) throw error
      await this.#update(home, spec, query)
    }
  }
}
