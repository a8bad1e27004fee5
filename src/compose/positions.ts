import { getOrInsert } from '../env/maps.js'
import type { ErrorReason } from '../model/errors.js'
import type { Path } from './tree.js'

export interface Position {
  readonly file: string
  readonly line: number
  /** Set if an earlier file, or an extended service, has the same key. */
  readonly isMerged?: true
}

/** Records the file and line at which each value was written. It is a tree like the values, and shares its subtrees. */
export class Positions {
  #own: Position | undefined
  #children: Map<string, Positions> | undefined

  /** Merges sets of positions. Later ones take precedence. */
  static merge(all: readonly Positions[]): Positions {
    const [first] = all
    if (first !== undefined && all.length === 1) return first
    const merged = new Positions()
    const children = new Map<string, Positions[]>()
    for (const one of all) {
      if (one.#own !== undefined) merged.#own = merged.#own ? { ...one.#own, isMerged: true } : one.#own
      for (const [key, child] of one.#children ?? []) getOrInsert(children, key, () => []).push(child)
    }
    for (const [key, same] of children) (merged.#children ??= new Map()).set(key, Positions.merge(same))
    return merged
  }

  /** Records a position. Only the reader of a document may call this, before anything shares its positions. */
  set(path: Path, position: Position | undefined): void {
    this.#grow(path).#own = position
  }

  exactlyAt(path: Path): Position | undefined {
    const node = this.#find(path)
    return node && node.#own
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

  /** Returns the positions of the subtree at path `from`, as if that subtree had been moved to path `to`. */
  moved(from: Path, to: Path): Positions {
    const moved = new Positions()
    const source = this.#find(from) ?? new Positions()
    const target = moved.#grow(to)
    target.#own = source.#own
    target.#children = source.#children
    return moved
  }

  #find(path: Path): Positions | undefined {
    return path.reduce<Positions | undefined>((node, key) => node && node.#children?.get(key), this)
  }

  #grow(path: Path): Positions {
    return path.reduce<Positions>(
      (node, key) =>
        getOrInsert((node.#children ??= new Map<string, Positions>()), key, () => new Positions()),
      this,
    )
  }
}

/** A Compose file that cannot be used. The message names the file, the line and the key. */
export class ComposeError extends Error {
  readonly code = 'InvalidArgument'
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
