import {
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  parseAllDocuments,
  type Document,
  type Node,
  type YAMLMap,
} from 'yaml'
import { ComposeError, Positions, type Position } from './positions.js'
import { isMapping, type Mapping, type Path, type Value } from './tree.js'

/** One YAML document of a Compose file, or the result of merging several. */
export interface Layer {
  readonly tree: Mapping
  readonly positions: Positions
  /** Paths of the keys tagged `!reset` or `!override`. Merging drops the values that earlier files gave them. */
  readonly resets: readonly Path[]
}

/** Compose reads `0440` as octal, as YAML 1.1 did. */
const octal = {
  tag: 'tag:yaml.org,2002:int',
  default: true,
  test: /^0[0-7]+$/,
  resolve: (text: string) => Number.parseInt(text, 8),
}

/** Parses a Compose file's YAML documents. @throws {ComposeError} for invalid YAML, or a non-mapping. */
export function parseDocuments(file: string, text: string): readonly Layer[] {
  const lines = new LineCounter()
  const documents = parseAllDocuments(text, { lineCounter: lines, customTags: (tags) => [octal, ...tags] })
  if (!Array.isArray(documents)) return []
  return documents.map((document) => new DocumentReader(file, lines, document).read())
}

class DocumentReader {
  readonly #file: string
  readonly #lines: LineCounter
  readonly #document: Document.Parsed
  readonly #positions = new Map<string, Position>()
  readonly #resets: Path[] = []
  /** The ancestors of the node being read. An alias to one of them would recurse forever. */
  readonly #open = new Set<Node>()

  constructor(file: string, lines: LineCounter, document: Document.Parsed) {
    this.#file = file
    this.#lines = lines
    this.#document = document
  }

  read(): Layer {
    const [error] = this.#document.errors
    if (error !== undefined) {
      const [text = ''] = error.message.split(' at line ')
      throw new ComposeError(text, [], this.#position(error.pos[0]))
    }
    const { contents } = this.#document
    if (!isMap(contents)) throw new ComposeError('must be a mapping', [], this.#position(0))
    const tree = this.#mapping(contents, [])
    return { tree, positions: new Positions(this.#positions), resets: this.#resets }
  }

  #position(offset: number): Position {
    return { file: this.#file, line: this.#lines.linePos(offset).line }
  }

  #value(node: unknown, path: Path): Value {
    if (isAlias(node)) {
      const target = node.resolve(this.#document)
      if (target === undefined || this.#open.has(target)) {
        throw new ComposeError(
          `alias *${node.source} refers to an anchor that does not exist, or to itself`,
          path,
          this.#position(node.range?.[0] ?? 0),
        )
      }
      return this.#value(target, path)
    }
    if (isScalar(node)) return scalar(node.value)
    if (!isMap(node) && !isSeq(node)) return null
    this.#open.add(node)
    const value = isMap(node) ? this.#mapping(node, path) : this.#list(node.items, path)
    this.#open.delete(node)
    return value
  }

  #list(items: readonly unknown[], path: Path): Value {
    return items
      .filter((item) => tagOf(item) !== '!reset')
      .map((item, index) => {
        this.#note(item, [...path, String(index)])
        return this.#value(item, [...path, String(index)])
      })
  }

  #mapping({ items }: YAMLMap, path: Path): Mapping {
    const named = items.map(({ key, value }) => ({
      key,
      value,
      name: isScalar(key) ? String(key.value) : '',
    }))
    // With `<<`, the mapping's own keys take precedence, and earlier merged mappings override later ones.
    const merged = named.filter(({ name }) => name === '<<').flatMap(({ value }) => this.#merged(value, path))
    const entries = new Map<string, Value>(merged.reverse().flatMap((mapping) => Object.entries(mapping)))
    for (const { key, value, name } of named) {
      if (name === '<<') continue
      const inner = [...path, name]
      this.#note(key, inner)
      const tag = tagOf(value)
      if (tag === '!reset' || tag === '!override') this.#resets.push(inner)
      if (tag === '!reset') entries.delete(name)
      else entries.set(name, this.#value(value, inner))
    }
    return Object.fromEntries(entries)
  }

  #merged(value: unknown, path: Path): readonly Mapping[] {
    const node = isAlias(value) ? value.resolve(this.#document) : value
    if (isSeq(node)) return node.items.flatMap((item) => this.#merged(item, path))
    return [this.#value(value, path)].filter(isMapping)
  }

  #note(node: unknown, path: Path): void {
    const range = (node as Node | null)?.range
    if (range) this.#positions.set(Positions.key(path), this.#position(range[0]))
  }
}

function tagOf(node: unknown): string | undefined {
  return (node as Node | null)?.tag
}

function scalar(value: unknown): Value {
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return value
  return null
}
