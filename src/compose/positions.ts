import type { ErrorReason } from '../model/errors.js'
import type { Path } from './tree.js'

export interface Position {
  readonly file: string
  readonly line: number
  /** Set if an earlier file, or an extended service, has the same key. */
  readonly isMerged?: true
}

/** Records the file and line at which each value was written. */
export class Positions {
  readonly #positions: ReadonlyMap<string, Position>

  constructor(positions: ReadonlyMap<string, Position> = new Map()) {
    this.#positions = positions
  }

  static key(path: Path): string {
    return path.join('\0')
  }

  exactlyAt(path: Path): Position | undefined {
    return this.#positions.get(Positions.key(path))
  }

  /** Returns the position of the value, or else of its nearest ancestor that has one. */
  at(path: Path): Position | undefined {
    for (let length = path.length; length > 0; length--) {
      const position = this.exactlyAt(path.slice(0, length))
      if (position !== undefined) return position
    }
    return undefined
  }

  /** Creates the error for the value at `path`. */
  error(text: string, path: Path, reason?: ErrorReason): ComposeError {
    return new ComposeError(text, path, this.at(path), reason)
  }

  /** Merges two sets of positions. Those of `later` take precedence. */
  with(later: Positions): Positions {
    const all = new Map(this.#positions)
    for (const [key, position] of later.#positions)
      all.set(key, all.has(key) ? { ...position, isMerged: true } : position)
    return new Positions(all)
  }

  /** Returns the positions of the subtree at path `from`, as if that subtree had been moved to path `to`. */
  moved(from: Path, to: Path): Positions {
    const start = Positions.key(from)
    const moved = [...this.#positions]
      .filter(([key]) => key === start || key.startsWith(`${start}\0`))
      .map(([key, position]) => [Positions.key(to) + key.slice(start.length), position] as const)
    return new Positions(new Map(moved))
  }
}

/** A Compose file that cannot be used. The message names the file, the line and the key. */
export class ComposeError extends Error {
  readonly path: Path
  readonly reason: ErrorReason

  constructor(text: string, path: Path = [], position?: Position, reason: ErrorReason = 'invalid') {
    const location = position === undefined ? '' : `${position.file}:${position.line}: `
    super(`${location}${path.length === 0 ? '' : `${path.join('.')}: `}${text}`)
    this.path = path
    this.reason = reason
  }
}

/** Runs `action`, and adds the file and line of the value at `path` to any error that it throws. */
export function withLocation<T>(path: Path, positions: Positions, action: () => T): T {
  try {
    return action()
  } catch (error) {
    if (error instanceof ComposeError) throw error
    throw positions.error((error as Error).message, path)
  }
}
