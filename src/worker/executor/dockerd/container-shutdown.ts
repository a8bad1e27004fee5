// Stops a task's container, and removes it with what it has left on the node.
import { withAnySignal } from '../../../env/any-signal.js'
import { withDeadline } from '../../../env/deadline.js'
import { sleep } from '../../../env/env.js'
import { hasCode } from '../../../model/errors.js'
import type { AnonymousVolume } from '../../../model/objects.js'
import { isDesired, preStopTimeoutSeconds, stopTimeoutSeconds } from '../../../model/tasks/task-predicates.js'
import { getEngineImage } from '../container-config.js'
import type { TaskError } from '../interface.js'
import { hookError } from '../task-errors.js'
import { isNotFound } from './engine-errors.js'
import { HookRunner } from './hooks.js'
import { removeImageProbe } from './offered-volumes.js'
import { removeSidecarContainers } from './network-owner.js'
import { proxyConnections, stopAfterRequests } from './open-requests.js'
import { engineStep, type ControlledContainer } from './controlled-container.js'

const removalRetryMs = 100

export class ContainerShutdown {
  readonly #container: ControlledContainer
  readonly #preStop: HookRunner | undefined
  preStopError: TaskError | undefined

  constructor(container: ControlledContainer) {
    this.#container = container
    this.#preStop = HookRunner.create(container.host, container.task, 'pre_stop')
  }

  async shutdown(signal: AbortSignal): Promise<void> {
    const { env, networks, dataPath } = this.#container.host
    const task = this.#container.task
    const [endpoint] = networks.endpoints(task.id)
    // Wait for open HTTP requests only if the managers are stopping the task. Otherwise the proxies would keep sending
    // it new requests.
    const connections = endpoint && !isDesired(task) && proxyConnections(task, endpoint.sandbox)
    const stop = async () => {
      // A VPN client may take its firewall down as it stops, so nothing else must be left in its network.
      await this.#container.dependencies.sidecars?.stop(signal)
      return this.#ensureStopped(signal)
    }
    const isServed = () => dataPath?.servesSite(task.serviceId) === true
    if (connections) await stopAfterRequests(env, { task, connections, isServed, stop }, signal)
    else await stop()
    await networks.release(task, signal)
  }

  /** Stops the container if it is running. @returns its ID, if it exists. */
  async #ensureStopped(signal: AbortSignal): Promise<string | undefined> {
    signal.throwIfAborted()
    this.#container.outcome = undefined
    this.#container.unstartedId = undefined
    await this.#container.proxy?.close()
    return engineStep(signal, async () => {
      const container = await this.#container.inspect(signal)
      if (container === undefined) return undefined
      const { Running, Status } = container.State
      if (Running) this.preStopError ??= await this.#runPreStop(container.Id, signal)
      if (Running || Status === 'restarting') await this.#stop(container.Id, signal)
      return container.Id
    })
  }

  /** Runs the `pre_stop` hooks within their time limit. @returns why they have not succeeded. */
  async #runPreStop(id: string, signal: AbortSignal): Promise<TaskError | undefined> {
    const { env } = this.#container.host
    const hooks = this.#preStop
    if (hooks === undefined) return undefined
    const seconds = preStopTimeoutSeconds(this.#container.task)
    const error = await withDeadline(env, 1000 * seconds, async (deadline) => {
      try {
        return await withAnySignal([signal, deadline], (either) => hooks.run(id, either))
      } catch (cause) {
        if (signal.aborted || !deadline.aborted) throw cause
        return hookError(`pre_stop did not end within ${seconds}s: to allow more, raise stop_grace_period`)
      }
    })
    // A hook such as `redis-cli shutdown` ends the container, and so itself.
    if (error === undefined || (await this.#container.endsWithHook(signal))) return undefined
    env.log.warn(
      { task: this.#container.task.id },
      'a pre_stop hook has failed; stopping the container anyway',
    )
    return error
  }

  async #stop(id: string, signal: AbortSignal): Promise<void> {
    this.#container.host.cache.noteUse(getEngineImage(this.#container.task))
    try {
      await this.#container.host.api.stopContainer(id, stopTimeoutSeconds(this.#container.task), signal)
    } catch (error) {
      if (!isNotFound(error)) throw error
    }
  }

  async removeFiles(): Promise<void> {
    await this.#container.proxy?.close()
    await this.#container.host.networks.afterEnd?.(this.#container.task)
    await this.#container.host.files.remove(this.#container.task.id)
    await this.#container.host.socketMounts?.removeTaskSockets((id) => id === this.#container.task.id)
  }

  async remove(signal: AbortSignal, keepsVolumes = false): Promise<void> {
    let id = await this.#ensureStopped(signal)
    await engineStep(signal, async () => {
      // The anonymous volumes that the task took over from an earlier one are mounted by name, so they need their own
      // removal. Keep them if the container is already gone, because a later task may still need them.
      const inherited = id === undefined || keepsVolumes ? [] : await this.#listInheritedVolumes(signal)
      await removeImageProbe(this.#container.host.api, this.#container.task)
      if (id !== undefined)
        await removeSidecarContainers(this.#container.host.api, this.#container.task.id, signal)
      while (id !== undefined) {
        try {
          await this.#container.host.api.removeContainer(id, signal, keepsVolumes)
          break
        } catch (error) {
          // If another call is already removing the container, poll until it is gone.
          const inProgress = hasCode(error, 'AlreadyExists')
          if (!isNotFound(error) && !inProgress) throw error
          await sleep(this.#container.host.env, removalRetryMs, signal)
          id = (await this.#container.inspect(signal))?.Id
        }
      }
      for (const { name } of inherited) await this.#container.host.api.removeUnusedVolume(name, signal)
      await this.removeFiles()
    })
    await this.#container.host.networks.release(this.#container.task, signal)
  }

  async #listInheritedVolumes(signal: AbortSignal): Promise<readonly AnonymousVolume[]> {
    const { inherited = [], offered = [] } = this.#container.task.assignment ?? {}
    if (offered.length === 0) return inherited
    const mounts = (await this.#container.inspect(signal))?.Mounts ?? []
    return [...inherited, ...offered.filter(({ name }) => mounts.some(({ Name }) => Name === name))]
  }
}
