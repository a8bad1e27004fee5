import type { CliFeature } from '../cli/feature.js'
import type { DaemonFeature } from '../daemon/feature.js'

/** The parts that one feature adds to `skepd` and to `skep`. */
export type Feature = DaemonFeature & CliFeature
