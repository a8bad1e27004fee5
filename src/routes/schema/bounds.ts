// The building blocks of a route's `bounds`.

/** The most characters of a text, or items of a list, by name. */
type Lengths = Readonly<Record<string, number>>

export interface BodyBound {
  readonly bytes: number
  /** As `JsonValueCounter` counts them. */
  readonly values: number
  /** By the path of a member. `*` stands for each item of a list. */
  readonly members?: Lengths
}

/** A flag, a number, a time or a keyword. */
export const wordLength = 64
export const nameLength = 512

/** Gives the same bound to several names, which are separated by spaces. */
export function each(length: number, names: string): Lengths {
  return Object.fromEntries(names.split(' ').map((key) => [key, length]))
}
