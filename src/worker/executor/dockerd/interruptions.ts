// Finds out whether a container exited only because its engine or its host stopped. Such an exit must not complete the
// task, even with exit code 0.
import { uptime } from 'node:os'
import { isSystemService } from '../../../env/detached.js'
import type { Env } from '../../../env/env.js'
import { systemFiles } from '../../../env/system-files.js'
import { parseTime } from '../../../model/text/time.js'
import { isSystemStopping } from '../../../systemd/host.js'
import type { EngineApi } from '../../engine/api.js'
import { tolerating } from '../../../client/client.js'
import type { ContainerInspect } from '../../../client/responses.js'

/** The unit of times in `/proc`, on every architecture that Docker supports. */
const ticksPerSecond = 100

/** Tells when the host booted, and whether it is shutting down. */
export interface HostLife {
  /** Milliseconds since 1970. */
  bootedAtMs(): number
  isStopping(): Promise<boolean>
}

export const systemHostLife = (env: Env): HostLife => ({
  bootedAtMs() {
    // Use the start time of process 1 instead of the kernel's uptime. The host may be a system container, such as LXC,
    // which reboots while the kernel keeps running.
    const stat = systemFiles.read('/proc/1/stat') ?? ''
    const startTicks = Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19] ?? 0)
    return env.nowMs() - (uptime() - startTicks / ticksPerSecond) * 1000
  },
  isStopping: async () => isSystemService() && isSystemStopping(),
})

export const ranBeforeBoot = (life: HostLife, { State }: ContainerInspect): boolean =>
  (parseTime(State.StartedAt) ?? Infinity) < life.bootedAtMs()

/**
 * Whether a container has exited because its engine or its host stopped. Its exit code cannot tell, because many
 * applications exit with 0 at their stop signal.
 * @param sawEnd see `ContainerWatch.sawEnd`.
 * @throws {SwarmError} the engine's errors.
 */
export async function wasInterrupted(
  { api, life }: { readonly api: EngineApi; readonly life: HostLife },
  { State }: ContainerInspect,
  sawEnd: boolean,
  signal: AbortSignal,
): Promise<boolean> {
  // During a shutdown, systemd can stop a container while the engine still responds.
  if (await life.isStopping()) return true
  if (sawEnd) return false
  const outlivesEngine = api.engine.kind === 'podman' || (await api.info()).LiveRestoreEnabled === true
  const sinceMs = outlivesEngine ? life.bootedAtMs() : await engineStartMs(api, signal)
  return (parseTime(State.StartedAt) ?? 0) < sinceMs
}

/**
 * Returns when dockerd started. Its API reveals that only through the default network, which each start creates again.
 * With `--bridge=none` there is no such network. The result is then later than any container's exit, so the exit counts
 * as an interruption.
 */
async function engineStartMs(api: EngineApi, signal: AbortSignal): Promise<number> {
  const bridge = await tolerating([404], api.inspectNetwork('bridge', signal))
  return parseTime(bridge?.Created ?? '') ?? Infinity
}
