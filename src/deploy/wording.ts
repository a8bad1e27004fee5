/** Names the ways out in messages. A user of `skep deploy` has flags, and a caller of the API has parameters. */
export interface Wording {
  /** The option that asks for the newest images. */
  readonly pull: string
  /** The option that gives the nodes the user's logins. */
  readonly registryAuth: string
  /** Returns the instruction to get a login. */
  readonly logIn: (registry?: string) => string
}
