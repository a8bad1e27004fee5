/** The columns of the table. `program` is the program's own stop and start, which no contender can beat. */
export const columns = ['skep', 'compose', 'swarm', 'program'] as const

export interface Run {
  /** The chosen scenes of the group, at least one. */
  readonly scenes: readonly string[]
  readonly rounds: number
  /** Takes one sample of a figure, whose name ends with its unit. */
  readonly note: (column: (typeof columns)[number], figure: string, value: number) => void
}

/** Scenes that share their hosts. */
export interface SceneGroup {
  /** The names for `--scenes`. */
  readonly scenes: readonly string[]
  /** Creates the hosts, plays all rounds for Skep and its rival, and removes the hosts. */
  play(run: Run): Promise<void>
}
