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
import { engineStep, type TaskContainer } from './task-container.js'

/** How long to wait after a container's exit to see whether `docker restart` starts it again. */
const restartGapMs = 100

export class ContainerExit {
  readonly #subject: TaskContainer
  readonly #stopper: ContainerShutdown

  constructor(subject: TaskContainer, stopper: ContainerShutdown) {
    this.#subject = subject
    this.#stopper = stopper
  }

  async wait(signal: AbortSignal, onPause?: (isPaused: boolean) => void): Promise<void> {
    signal.throwIfAborted()
    const owner = this.#subject.networkOwner
    if (owner === undefined) return this.#waitForExit(signal, onPause)

    // A sidecar that has lost its network must stop, even if no manager is reachable.
    const container =
      this.#subject.outcome ?? (await engineStep(signal, () => this.#subject.mustInspect(signal)))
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
    const id = this.#subject.outcome?.Id
    let startedAt = this.#subject.outcome?.State.StartedAt
    this.#subject.outcome = undefined
    const isOver = (container: ContainerInspect) => {
      startedAt ??= container.State.StartedAt
      if (hasEnded(container) || isUnhealthy(container) || container.State.StartedAt !== startedAt)
        return true
      onPause?.(container.State.Status === 'paused')
      return false
    }
    for (;;) {
      const container = await this.#subject.watch.until(signal, isOver, id)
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
    const { events } = this.#subject.host
    const isStopped = (container: ContainerInspect) => hasEnded(container) && !isCreated(container)
    this.#subject.outcome = undefined
    try {
      // Check for an engine restart only after the event stream has broken. After a restart of skepd, `ranAtBreaks` is
      // undefined, so the first pass always checks.
      let checkedBreaks = this.#subject.watch.ranAtBreaks
      for (;;) {
        const container = await this.#subject.watch.until(
          signal,
          (current) => !isStopped(current) || events.breaks !== checkedBreaks,
        )
        if (!isStopped(container)) return
        checkedBreaks = events.breaks
        if (await engineStep(signal, () => wasInterrupted(this.#subject.host, container, false, signal)))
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
    if (this.#subject.host.events.endedByItself(Id)) return false
    await sleep(this.#subject.host.env, restartGapMs, signal)
    // If the engine does not respond, trust the exit that it has reported.
    const container = await this.#subject.inspect(signal).catch(() => undefined)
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
      ended = await this.#subject.watch.until(signal, hasEnded)
    }
    // Podman leaves the namespace connected, and a VPN client may have taken its firewall down as it exited.
    if (this.#subject.dependencies.sidecars?.exist())
      await this.#subject.host.networks.release(this.#subject.task, signal)
    this.#subject.outcome = ended
    const { ExitCode, Error: text } = ended.State
    if (unhealthy) throw unhealthyError(ExitCode, describeLastCheck(container))
    const failure = ranBeforeBoot(this.#subject.host.life, ended) ? 'lost' : undefined
    const error = (await wasOomKilled(this.#subject.host.env, ended))
      ? outOfMemoryError(ExitCode, this.#subject.task.spec.Resources?.Limits?.MemoryBytes)
      : exitError(ExitCode, text, failure)
    if (error !== undefined) throw error
    if (
      await engineStep(signal, () =>
        wasInterrupted(this.#subject.host, ended, this.#subject.watch.sawEnd, signal),
      )
    )
      throw new TaskError(interruptedText, { exitCode: 0, failure })
    // In Docker's swarm, a container that exits with 0 after `docker stop` completes its task. For a Compose service
    // that counts as a failure, or its restart policy would leave the service stopped.
    const mustEndByItself = this.#subject.task.origin?.fromCompose === true && mayComplete(this.#subject.task)
    if (mustEndByItself && (await engineStep(signal, () => this.#wasStopped(ended, signal))))
      throw new TaskError('the container was stopped from outside the swarm', { exitCode: 0 })
  }

  /** Whether somebody has stopped the container through its engine, perhaps while skepd was down. */
  async #wasStopped({ Id }: ContainerInspect, signal: AbortSignal): Promise<boolean> {
    const { env, api, events } = this.#subject.host
    if (events.wasSignalled(Id)) return true
    if (this.#subject.watch.sawEnd) return false
    if (api.engine.kind === 'docker') {
      const actions = await api.pastActions(Id, env.nowMs(), signal)
      if (actions.has('kill') || actions.has('stop')) return true
      if (actions.has('die')) return false
    }
    // The engine does not know. Guess that a container with ports is a server and was stopped, so that a database never
    // counts as completed. The price is that a one-off script in such an image runs again.
    const { spec, jobIteration } = this.#subject.task
    return spec.RestartPolicy === undefined && jobIteration === undefined && !this.#subject.namesNoPort()
  }
}

export const describeLastCheck = ({ State }: ContainerInspect): string =>
  formatLastCheck(State.Health?.Log?.at(-1)?.Output)
