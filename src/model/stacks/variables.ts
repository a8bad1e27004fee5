// Where the variables of a deployment come from. `manager/control/variables.ts` decides from these records.

/**
 * `file` is an env file. `none` means that the variable is unset or empty, so a default may apply. `ignored` means that
 * only `.env` has a value, and that the stack's stored variables take the place of that file.
 */
export const variableOrigins = ['store', 'shell', 'file', 'ignored', 'none'] as const
export type VariableOrigin = (typeof variableOrigins)[number]

export interface VariableGroup {
  readonly origin: VariableOrigin
  /** The `env_file` that passes these variables on. Absent if the Compose files name them, as in `${NAME}`. */
  readonly envFile?: string
  readonly names: readonly string[]
}

export interface ServiceVariables {
  readonly serviceName: string
  readonly groups: readonly VariableGroup[]
  /** The service's env files that were missing, had no variable, or gave way to the stored variables. */
  readonly absentEnvFiles: readonly string[]
  /** Absent if Git tracks all of the service's env files. */
  readonly untracked?: UntrackedFiles
}

/** The env files of which each checkout has its own. */
export interface UntrackedFiles {
  readonly envFiles: readonly string[]
  /** The checkouts whose files give the service its values, newest first. A client names only its own. */
  readonly checkoutIds: readonly string[]
}

/** A client's report of the variables that it has filled into a stack. */
export interface VariableReport {
  /** False for a model of the API. Its author may have filled in more variables, and read env files. */
  readonly isComplete: boolean
  readonly services: readonly ServiceVariables[]
  /** The stored values that the client has read and used. */
  readonly storedValues: Readonly<Record<string, string>>
}

/** A stored variable, as a client gets it. */
export interface StoredVariable {
  readonly name: string
  readonly value: string
  /** Set if the value refers to other variables. It has Compose's syntax, and `value` then does not count. */
  readonly template?: string | undefined
}

export const hasValue = (origin: string | undefined): boolean =>
  origin !== undefined && origin !== 'none' && origin !== 'ignored'

/** Whether a variable chooses the stack or its files. A command needs those before it can ask the swarm. */
export const selectsProject = (name: string): boolean =>
  /^COMPOSE_(PROJECT_NAME|FILE|PATH_SEPARATOR|ENV_FILES|DISABLE_ENV_FILE)$/.test(name)

/** A shorter value, such as `1` or `info`, also occurs in texts that have nothing to do with its variable. */
export const distinctLength = 8

/** The stored variables replace no other env file, because a service must not get the passwords of another by accident. */
export const passStoredAdvice =
  'write `env_file: .env` to pass on all stored variables, or list some under `environment`'
