// An engine runs a container's first health check only after a whole interval. Skep runs it earlier, so that the task
// serves as soon as it is ready.
import type { ContainerInspect } from '../../../client/responses.js'
import { sleep, type Env } from '../../../env/env.js'
import { nanosPerMs } from '../../../model/text/duration.js'
import { maxPassedEarlyMs } from '../../../model/services/monitor-period.js'
import { planCheck } from './health-runner.js'

/**
 * The pause between two checks is `firstMs` plus this fraction of the container's age. So the delay that polling adds
 * stays small compared to the container's start time.
 */
const pause = { firstMs: 100, fractionOfAge: 0.1 }
/** How often `mayBeReady` is polled per pause. It only lists sockets, which is much cheaper than a health check. */
const pollsPerPause = 5
/** Docker's default pause between the checks of a start period. */
const startIntervalMs = 5000
/**
 * A `StartInterval` of at least this length also delays the first check. Users set it for checks that must not run
 * early.
 */
const delayingIntervalMs = 1000
/**
 * Failures are reported only once the container is this old. Most containers fail at first, and each report is a Raft
 * write.
 */
const firstReportMs = 2000
const maxOutputLength = 1000
/** Matches checks such as `curl -f localhost || kill 1`, which would end a container that is only starting. */
const killsContainer = /\b(p?kill|killall5?|reboot|halt|poweroff)\b/

export interface EarlyCheck {
  readonly container: ContainerInspect
  /** The service's `StartInterval` in nanoseconds, which older engines do not store. */
  readonly startInterval: number | undefined
  /** False while it is too early to trust a successful health check. */
  mayBeReady(): boolean
  /** Runs a command in the container, and resolves with its exit code. */
  exec(command: readonly string[], onOutput: (text: string) => void): Promise<number>
  /** Receives the end of a failed run's output. The time between calls doubles. */
  onFailure?(output: string): void
}

/**
 * Runs a starting container's health check until it passes. The engine does not learn of these runs, so their failures
 * never count. The runs never overlap, because the engine cannot kill a command that hangs.
 * @returns false if the check is left to the engine.
 * @throws the errors of `check`, and the signal's reason.
 */
export async function passesEarly(env: Env, check: EarlyCheck, signal: AbortSignal): Promise<boolean> {
  const { container } = check
  const plan = planCheck(container, undefined)
  const command = getProbeCommand(container)
  if (plan === undefined || killsContainer.test(command.join(' ')) || isRoutedByEngine(container))
    return false

  const startInterval = check.startInterval || container.Config.Healthcheck?.StartInterval || 0
  const userPauseMs = startInterval / nanosPerMs
  const beganMs = env.monotonicMs()
  const getAgeMs = () => env.monotonicMs() - beganMs
  const getPauseMs = () => userPauseMs || pause.firstMs + pause.fractionOfAge * getAgeMs()
  await sleep(env, userPauseMs < delayingIntervalMs ? 0 : userPauseMs, signal)

  let reportAfterMs = firstReportMs
  while (getPauseMs() < plan.intervalMs) {
    if (!check.mayBeReady()) {
      await sleep(env, getPauseMs() / pollsPerPause, signal)
      continue
    }

    const deadlineMs = env.monotonicMs() + plan.timeoutMs
    let output = ''
    const exitCode = await check.exec(command, (text) => {
      output = (output + text).slice(-maxOutputLength)
    })
    if (exitCode === 0 && env.monotonicMs() <= deadlineMs) return true

    const ageMs = getAgeMs()
    if (ageMs >= reportAfterMs) {
      check.onFailure?.(output)
      reportAfterMs = 2 * ageMs
    }
    await sleep(env, getPauseMs(), signal)
  }
  return false
}

/** Returns the time until Docker first checks a container, up to `maxPassedEarlyMs` after its start. */
export function untilFirstCheckMs(container: ContainerInspect, nowMs: number): number {
  const { intervalMs = 0, startPeriodMs = 0, startedMs = 0 } = planCheck(container, undefined) ?? {}
  const userIntervalMs = (container.Config.Healthcheck?.StartInterval ?? 0) / nanosPerMs
  // During a start period, Docker checks at the start interval.
  const limitMs = startPeriodMs > 0 ? Math.min(userIntervalMs || Infinity, startIntervalMs) : maxPassedEarlyMs
  const firstCheckMs = Math.min(intervalMs, limitMs)
  const ageMs = Math.max(0, nowMs - startedMs)
  return Math.round(Math.max(0, firstCheckMs - ageMs))
}

/** Behaviour: moby daemon/health.go, cmdProbe. Podman also stores commands without a kind. */
function getProbeCommand({ Config: { Healthcheck, Shell } }: ContainerInspect): readonly string[] {
  const [kind = '', ...rest] = Healthcheck?.Test ?? []
  if (kind === 'CMD-SHELL') return [...(Shell?.length ? Shell : ['/bin/sh', '-c']), rest.join(' ')]
  return kind === 'CMD' ? rest : [kind, ...rest]
}

/**
 * Whether the container has Traefik's labels. A Traefik that reads those labels waits for the engine's own health
 * check, so the old task must keep serving until then.
 */
const isRoutedByEngine = ({ Config }: ContainerInspect) =>
  Object.keys(Config.Labels ?? {}).some((key) => key.startsWith('traefik.'))
