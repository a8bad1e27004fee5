import { nanosPerMs } from '../text/duration.js'
import type { UpdateConfig } from '../spec/index.js'

const defaultMonitorMs = 5000

/**
 * The maximum time that an early health check adds to the monitor period. It is Docker's default interval between
 * checks.
 */
export const maxPassedEarlyMs = 30_000

/** How long a new task must run to count as a success. */
export function monitorPeriodMs(config: UpdateConfig | undefined): number {
  return config?.Monitor ? config.Monitor / nanosPerMs : defaultMonitorMs
}
