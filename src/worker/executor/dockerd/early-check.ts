// An engine runs a container's first health check only after a whole interval. Until then, the task would not serve.
import type { ContainerInspect } from '../../../client/responses.js'
import { sleep, type Env } from '../../../env/env.js'
import { nanosPerMs } from '../../../model/text/duration.js'
import { maxPassedEarlyMs } from '../../../model/services/monitor-period.js'
import { planCheck } from './health-runner.js'

/** The pause between two checks grows with the container's age, so it delays a start by at most `fractionOfAge`. */
const pause = { firstMs: 100, fractionOfAge: 0.1 }
/** How often the sockets are polled per pause. That is much cheaper than running the health check. */
const pollsPerPause = 5
/** Docker's default pause between the checks of a start period. */
const startIntervalMs = 5000
/** A `StartInterval` from this length on also delays the first check. Users set it for checks that must not run early. */
const delayingIntervalMs = 1000
/** Most programs fail their check for a moment, and each report is a write of the managers. */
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
  /** Gets the end of a failed run's output, ever more rarely. */
  onFailure?(output: string): void
}

/**
 * Runs a starting container's health check until it passes. The engine does not learn of these runs, so their failures
 * never count. They never overlap, because nothing can end one that hangs.
 * @returns false if the check is left to the engine.
 * @throws the errors of `check`, and the signal's reason.
 */
export async function passesEarly(env: Env, check: EarlyCheck, signal: AbortSignal): Promise<boolean> {
  const { container } = check
  const [plan, command] = [planCheck(container, undefined), getProbeCommand(container)]
  if (plan === undefined || killsContainer.test(command.join(' ')) || isRoutedByEngine(container))
    return false
  const ownPauseMs = (check.startInterval || container.Config.Healthcheck?.StartInterval || 0) / nanosPerMs
  const beganMs = env.monotonicMs()
  const pauseMs = () => ownPauseMs || pause.firstMs + pause.fractionOfAge * (env.monotonicMs() - beganMs)
  await sleep(env, ownPauseMs < delayingIntervalMs ? 0 : ownPauseMs, signal)
  let reportAfterMs = firstReportMs
  while (pauseMs() < plan.intervalMs) {
    const [mayBeReady, lateMs] = [check.mayBeReady(), env.monotonicMs() + plan.timeoutMs]
    if (mayBeReady) {
      let output = ''
      const exitCode = await check.exec(command, (text) => (output = (output + text).slice(-maxOutputLength)))
      if (exitCode === 0 && env.monotonicMs() <= lateMs) return true
      const ageMs = env.monotonicMs() - beganMs
      if (ageMs >= reportAfterMs) {
        check.onFailure?.(output)
        reportAfterMs = 2 * ageMs
      }
    }
    await sleep(env, mayBeReady ? pauseMs() : pauseMs() / pollsPerPause, signal)
  }
  return false
}

/** Returns how long it takes until Docker first checks a container, up to `maxPassedEarlyMs` after its start. */
export function untilFirstCheckMs(container: ContainerInspect, nowMs: number): number {
  const { intervalMs = 0, startPeriodMs = 0, startedMs = 0 } = planCheck(container, undefined) ?? {}
  const ownMs = (container.Config.Healthcheck?.StartInterval ?? 0) / nanosPerMs
  const firstMs = Math.min(
    intervalMs,
    startPeriodMs > 0 ? Math.min(ownMs || Infinity, startIntervalMs) : maxPassedEarlyMs,
  )
  return Math.round(Math.max(0, firstMs - Math.max(0, nowMs - startedMs)))
}

/** Behaviour: moby daemon/health.go, cmdProbe. Podman also stores commands without a kind. */
function getProbeCommand({ Config: { Healthcheck, Shell } }: ContainerInspect): readonly string[] {
  const [kind = '', ...rest] = Healthcheck?.Test ?? []
  if (kind === 'CMD-SHELL') return [...(Shell?.length ? Shell : ['/bin/sh', '-c']), rest.join(' ')]
  return kind === 'CMD' ? rest : [kind, ...rest]
}

/**
 * Whether the container has Traefik's labels. Such a Traefik waits for the engine's own health check, so the
 * predecessor must serve until then.
 */
const isRoutedByEngine = ({ Config }: ContainerInspect) =>
  Object.keys(Config.Labels ?? {}).some((key) => key.startsWith('traefik.'))
