/**
 * How error messages name an option. The same code serves `skep deploy`, where an option is a flag such as `--pull`,
 * and the API, where it is a parameter such as `pull=true`.
 */
export interface Wording {
  /** The option that asks for the newest images. */
  readonly pull: string
  /** The option that gives the nodes the user's logins. */
  readonly registryAuth: string
  /** Returns the instruction to get a login. */
  readonly logIn: (registry?: string) => string
}
