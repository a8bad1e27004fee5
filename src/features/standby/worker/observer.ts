import { isDeepStrictEqual } from 'node:util'
import { Condition } from '../../../env/condition.js'
import { withDeadline } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import type { EngineApi } from '../../../worker/engine/api.js'
import { execInContainer } from '../../../worker/engine/exec.js'
import type { DatabaseReport } from '../calls.js'
import { callSupervisor } from './container.js'
import { Heartbeats } from './heartbeat.js'
import { parseObservation, type Observation } from './observation.js'

const maxLineLength = 4096
const retryMs = 200
/** A server that has answered no query for this long is unresponsive. */
const pulseTimeoutMs = 3000

/** Follows the reports of one container through a single `docker exec`, because each one costs the host much CPU. */
export class Observer {
  readonly changes = new Condition()
  report: DatabaseReport | undefined
  /** Grows with each change of `report`. */
  revision = 0
  readonly #env: Env
  readonly #api: EngineApi
  readonly #container: string
  #last: Observation | undefined
  #heartbeats = new Heartbeats()
  #silence: 'unresponsive' | 'paused' | undefined
  #cancelTimer: (() => void) | undefined

  /** @param container its name or ID. It need not run yet. */
  constructor(env: Env, api: EngineApi, container: string) {
    this.#env = env
    this.#api = api
    this.#container = container
  }

  /** Runs while `isWanted` returns true, or until the signal aborts. Never rejects. */
  async run(isWanted: () => boolean, signal: AbortSignal): Promise<void> {
    for (let failures = 1; isWanted() && !signal.aborted; failures++) {
      await this.#follow(signal).catch((err: unknown) => {
        this.#env.log.debug({ container: this.#container, err }, 'cannot watch a database; retrying')
      })
      if (this.#last !== undefined) failures = 1
      this.#cancelTimer?.()
      this.#last = undefined
      this.#heartbeats = new Heartbeats()
      this.#publish()
      await sleep(this.#env, Math.min(failures, 10) * retryMs, signal).catch(() => undefined)
    }
  }

  async #follow(signal: AbortSignal): Promise<void> {
    let rest = ''
    const onOutput = (text: string) => {
      const lines = (rest + text).split('\n')
      rest = lines.pop()?.slice(0, maxLineLength) ?? ''
      const observation = parseObservation(lines.at(-1)?.slice(0, maxLineLength) ?? '')
      if (observation !== undefined) this.#note(observation, signal)
    }
    await execInContainer(
      this.#env,
      this.#api,
      this.#container,
      { Cmd: callSupervisor('watch') },
      { signal, onOutput },
    )
  }

  #note(observation: Observation, signal: AbortSignal): void {
    const { pulse, report } = observation
    if ((pulse !== '' && pulse !== this.#last?.pulse) || report.server !== this.#last?.report.server) {
      this.#silence = undefined
      this.#awaitPulse(signal)
    }
    this.#last = observation
    this.#heartbeats.note(observation, this.#env.monotonicMs())
    this.#publish()
  }

  /** @param wasPaused the pause may have ended just now, and the server then needs a whole timeout to answer. */
  #awaitPulse(signal: AbortSignal, wasPaused = false): void {
    this.#cancelTimer?.()
    if (signal.aborted) return
    const cancel = this.#env.after(pulseTimeoutMs, () => {
      if (!answersQueries(this.#last?.report)) return
      void this.#isPaused().then((isPaused) => {
        if (this.#cancelTimer !== cancel || this.#last === undefined) return
        this.#silence = isPaused || wasPaused ? 'paused' : 'unresponsive'
        this.#publish()
        this.#awaitPulse(signal, isPaused)
      })
    })
    this.#cancelTimer = cancel
  }

  /** A backup pauses a container on purpose. An engine that does not answer shows no such intent. */
  #isPaused(): Promise<boolean> {
    return withDeadline(this.#env, pulseTimeoutMs, (signal) =>
      this.#api.inspectContainer(this.#container, signal),
    ).then(
      (container) => container?.State.Status === 'paused',
      () => false,
    )
  }

  #publish(): void {
    let report: DatabaseReport | undefined = this.#last && {
      ...this.#last.report,
      ...this.#heartbeats.judge(this.#env.monotonicMs()),
    }
    if (report && this.#silence && answersQueries(report))
      report = { ...report, server: this.#silence, isStreaming: false }
    if (isDeepStrictEqual(report, this.report)) return
    this.report = report
    this.revision++
    this.changes.notify()
  }
}

const answersQueries = (report: DatabaseReport | undefined) =>
  report?.server === 'primary' || report?.server === 'standby'
