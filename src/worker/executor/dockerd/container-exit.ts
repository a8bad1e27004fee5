// Waits for a task's container to end, and decides whether that was a failure.
import { mayComplete } from '../../../model/stacks/compose-service.js'
import type { ContainerInspect } from '../../../client/responses.js'
import { anySignal } from '../../../env/any-signal.js'
import { sleep } from '../../../env/env.js'
import { TaskError } from '../interface.js'
import {
  DestroyedError,
  exitError,
  interruptedText,
  formatLastCheck,
  outOfMemoryError,
  ownerEndedError,
  unhealthyError,
} from '../task-errors.js'
import { hasEnded, isCreated, isUnhealthy } from './container-states.js'
import { ranBeforeBoot, wasInterrupted } from './interruptions.js'
import { wasOomKilled } from './oom-kills.js'
import type { ContainerShutdown } from './container-shutdown.js'
import { engineStep, exposesPorts, type ControlledContainer } from './controlled-container.js'

/** How long to wait after a container's exit to see whether `docker restart` starts it again. */
const restartGapMs = 100

export class ContainerExit {
  readonly #container: ControlledContainer
  readonly #stopper: ContainerShutdown

  constructor(container: ControlledContainer, stopper: ContainerShutdown) {
    this.#container = container
    this.#stopper = stopper
  }

  async wait(signal: AbortSignal, onPause?: (isPaused: boolean) => void): Promise<void> {
    signal.throwIfAborted()
    const owner = this.#container.networkOwner
    if (owner === undefined) return this.#waitForExit(signal, onPause)

    // A sidecar that has lost its network must stop, even if no manager is reachable.
    const container =
      this.#container.outcome ?? (await engineStep(signal, () => this.#container.mustInspect(signal)))
    const over = new AbortController()
    const untilOver = anySignal([signal, over.signal]).signal
    const hasLostNetwork = await Promise.race([
      this.#waitForExit(untilOver, onPause).then(() => false),
      owner.untilEnded(container, untilOver).then(() => true),
    ]).finally(() => over.abort())
    if (!hasLostNetwork) return
    await this.#stopper.shutdown(signal)
    throw ownerEndedError()
  }

  async #waitForExit(signal: AbortSignal, onPause?: (isPaused: boolean) => void): Promise<void> {
    const id = this.#container.outcome?.Id
    let startedAt = this.#container.outcome?.State.StartedAt
    this.#container.outcome = undefined
    const isOver = (container: ContainerInspect) => {
      startedAt ??= container.State.StartedAt
      if (hasEnded(container) || isUnhealthy(container) || container.State.StartedAt !== startedAt)
        return true
      onPause?.(container.State.Status === 'paused')
      return false
    }
    for (;;) {
      const container = await this.#container.watch.until(signal, isOver, id)
      if (hasEnded(container)) {
        const isRestarted = await this.#runsAgain(container, signal)
        if (!isRestarted) return this.reportEnd(container, signal)
      } else if (isUnhealthy(container)) {
        return this.reportEnd(container, signal)
      }
      startedAt = container.State.StartedAt
    }
  }

  async waitWhileStopped(signal: AbortSignal): Promise<void> {
    const { events } = this.#container.host
    const isStopped = (container: ContainerInspect) => hasEnded(container) && !isCreated(container)
    this.#container.outcome = undefined
    try {
      // Check for an engine restart only after the event stream has broken. After a restart of skepd, `ranAtBreaks` is
      // undefined, so the first pass always checks.
      let checkedBreaks = this.#container.watch.ranAtBreaks
      for (;;) {
        const container = await this.#container.watch.until(
          signal,
          (current) => !isStopped(current) || events.breaks !== checkedBreaks,
        )
        if (!isStopped(container)) return
        checkedBreaks = events.breaks
        if (await engineStep(signal, () => wasInterrupted(this.#container.host, container, false, signal)))
          return
      }
    } catch (error) {
      if (!(error instanceof DestroyedError)) throw error
    }
  }

  /**
   * True if the container has exited only because of `docker restart`. Its task then continues, because a replacement
   * would run at the same time as the restarted container. One inspection is enough, because the engine delays it until
   * a start in progress has finished.
   */
  async #runsAgain({ Id }: ContainerInspect, signal: AbortSignal): Promise<boolean> {
    if (this.#container.host.events.endedByItself(Id)) return false
    await sleep(this.#container.host.env, restartGapMs, signal)
    // If the engine does not respond, trust the exit that it has reported.
    const container = await this.#container.inspect(signal).catch(() => undefined)
    signal.throwIfAborted()
    return container?.State.Running === true
  }

  /**
   * Stops the container if it is unhealthy, then checks how it exited.
   * @throws {TaskError} if the container failed or was interrupted.
   */
  async reportEnd(container: ContainerInspect, signal: AbortSignal): Promise<void> {
    let ended = container
    const unhealthy = isUnhealthy(container)
    if (unhealthy) {
      await this.#stopper.shutdown(signal)
      ended = await this.#container.watch.until(signal, hasEnded)
    }
    // Podman leaves the namespace connected, and a VPN client may have taken its firewall down as it exited.
    if (this.#container.dependencies.sidecars?.exist())
      await this.#container.host.networks.release(this.#container.task, signal)
    this.#container.outcome = ended
    const { ExitCode, Error: text } = ended.State
    if (unhealthy) throw unhealthyError(ExitCode, describeLastCheck(container))
    const failure = ranBeforeBoot(this.#container.host.life, ended) ? 'lost' : undefined
    const error = (await wasOomKilled(this.#container.host.env, ended))
      ? outOfMemoryError(ExitCode, this.#container.task.spec.Resources?.Limits?.MemoryBytes)
      : exitError(ExitCode, text, failure)
    if (error !== undefined) throw error
    if (
      await engineStep(signal, () =>
        wasInterrupted(this.#container.host, ended, this.#container.watch.sawEnd, signal),
      )
    )
      throw new TaskError(interruptedText, { exitCode: 0, failure })
    // In Docker's swarm, a container that exits with 0 after `docker stop` completes its task. For a Compose service
    // that counts as a failure, or its restart policy would leave the service stopped.
    const mustEndByItself =
      this.#container.task.origin?.fromCompose === true && mayComplete(this.#container.task)
    if (mustEndByItself && (await engineStep(signal, () => this.#wasStopped(ended, signal))))
      throw new TaskError('the container was stopped from outside the swarm', { exitCode: 0 })
  }

  /** Whether somebody has stopped the container through its engine, perhaps while skepd was down. */
  async #wasStopped({ Id, Config }: ContainerInspect, signal: AbortSignal): Promise<boolean> {
    const { host, task, watch, hasServed } = this.#container
    const { env, api, events } = host
    if (events.wasSignalled(Id)) return true
    if (api.engine.kind === 'docker' && !watch.sawEnd) {
      const actions = await api.pastActions(Id, env.nowMs(), signal)
      if (actions.has('kill') || actions.has('stop')) return true
      if (actions.has('die')) return false
    }
    if (task.spec.RestartPolicy !== undefined || task.jobIteration !== undefined) return false
    // Podman sends no event `stop` if its clean-up sees the exit first, so a server may have been stopped.
    if (watch.sawEnd && !(api.engine.kind === 'podman' && hasServed)) return false
    // The engine does not know. Guess that a container with ports is a server and was stopped, so that a database never
    // counts as completed. The price is that a one-off script in such an image runs again.
    if (!this.#container.namesNoPort()) return true
    // Podman 4.3 shows only the published ports of a container.
    const image = api.engine.kind === 'podman' ? await api.findImage(Config.Image, signal) : undefined
    return image !== undefined && exposesPorts(image)
  }
}

export const describeLastCheck = ({ State }: ContainerInspect): string =>
  formatLastCheck(State.Health?.Log?.at(-1)?.Output)
