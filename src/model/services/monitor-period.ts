import { nanosPerMs } from '../text/duration.js'
import type { UpdateConfig } from '../spec/index.js'

const defaultMonitorMs = 5000

/**
 * Skep may run a container's health check before the engine's first one. The time by which Skep's check passed earlier
 * is added to the monitor period, up to this limit, which is Docker's default interval between checks.
 */
export const maxPassedEarlyMs = 30_000

/** How long a new task must run to count as a success. */
export function monitorPeriodMs(config: UpdateConfig | undefined): number {
  return config?.Monitor ? config.Monitor / nanosPerMs : defaultMonitorMs
}
