import type { CommandUnknownOpts } from 'commander'
import type { Loader } from '../env/loader.js'
import type { NewWorkerPart } from '../worker/agent/part.js'
import type { PlanImage } from './host/images.js'

/** The parts that a feature adds to `skep`. */
export interface CliFeature {
  /** By name. A name such as `volume restore` adds a subcommand to a command of the core. */
  readonly commands?: Readonly<Record<string, Loader<CommandUnknownOpts>>>
  /** Lets `skep host upgrade` update the image of a program that the feature runs. */
  readonly upgrade?: Loader<PlanImage>
  /** The nodes of `skep sim` run it too. */
  readonly worker?: Loader<NewWorkerPart>
}
