import type { CliFeature } from '../cli/feature.js'
import type { DaemonFeature } from '../daemon/feature.js'

/** The parts that one optional feature, such as backups, adds to the daemon (`skepd`) and to the CLI (`skep`). */
export type Feature = DaemonFeature & CliFeature
