import type { StackSource } from '../model/objects.js'
import type { ServiceVariables, StoredVariable } from '../model/stacks/variables.js'
import type { ComposeModel, Environment } from './keys/types.js'
import type { Positions } from './positions.js'

/** The names of a project's main file, in Compose's order of preference. */
export const standardNames = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml']

/** A loaded Compose project: the resolved model, and the directory, files and variables that it came from. */
export interface Project {
  readonly model: ComposeModel
  /** The base directory for relative paths. */
  readonly directory: string
  /** True if the project has its default name, because no flag, variable or file sets one. */
  readonly isNamedAfterDirectory?: boolean
  readonly positions: Positions
  /** The variables that were available for interpolation, including those from `.env`. */
  readonly environment: Environment
  readonly variables: ProjectVariables
  readonly warnings: readonly string[]
  /** The services left out of `model` because none of their profiles is active. */
  readonly inactive: ComposeModel['services']
  /** Absent for a model that a caller of the API has sent. */
  readonly inputs?: ProjectInputs
}

/** The files and profiles that a command has chosen. See `StackSource`. Here, the paths are absolute. */
export interface ProjectInputs extends Pick<StackSource, 'files' | 'namesFiles' | 'envFiles' | 'profiles'> {
  /** All words that occur in the Compose files. A variable whose name is not among them is not used by those files. */
  readonly words: ReadonlySet<string>
  /** The path of `.env`, if the stack's stored variables take its place. */
  readonly ignoredFile?: string | undefined
  /** The variables that the services use, and that have another value in that file. */
  readonly ignored: readonly string[]
}

export interface UsedVariables extends Omit<ServiceVariables, 'serviceName' | 'untracked'> {
  /** Its env files, except a `.env` that has given way to the stored variables. */
  readonly envFiles: readonly string[]
}

/** The variables that a project's services use. */
export interface ProjectVariables {
  /** The stack's stored variables, as the swarm has sent them. */
  readonly stored: readonly StoredVariable[]
  /** Their values in this project, in which references may have led to other variables. */
  readonly storedTexts: readonly string[]
  /** Returns those of a service, and then those of each `pre_start` hook that has env files of its own. */
  readonly describe: (key: string) => readonly (UsedVariables | undefined)[]
  /** Those that the `image` of any service names. */
  readonly inImages: ReadonlySet<string>
  /** @throws {ComposeError} if an unset variable cuts a value of the service, or empties an argument. */
  readonly checkUnset: (key: string) => void
}

/** Returns a file's content, or undefined if it does not exist. @throws {DirectoryError} for a directory. */
export type ReadFile = (path: string) => Buffer | undefined

/** Thrown when a path that must be a file is a directory. */
export class DirectoryError extends Error {
  constructor(path: string) {
    super(`${path} is a directory, not a file`)
  }
}
