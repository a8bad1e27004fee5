// Parses the YAML of a Compose file into a plain tree, and records the line of each value for error messages. It
// resolves aliases, merge keys and scalars itself, so that the result matches that of Compose's Go parser.
import {
  isAlias,
  isMap,
  isScalar,
  isSeq,
  stringify,
  visit,
  type Alias,
  type Document,
  type LineCounter,
  type Node,
  type Scalar,
  type YAMLMap,
} from 'yaml'
import type { Layer } from '../../compose/layer.js'
import { ComposeError, Positions, withLocation, type Position } from '../../compose/positions.js'
import { describeTooDeep, type ProjectSize } from '../../compose/size.js'
import { isMapping, type Mapping, type Path, type Value } from '../../compose/tree.js'
import { limits } from '../../model/limits.js'
import { decodeText } from '../../model/text/decode.js'
import { parseYaml } from './yaml.js'

const sizeKeys = ['mem_limit', 'mem_reservation', 'memswap_limit', 'shm_size']

type Warn = (text: string) => void

/**
 * Parses a Compose file's YAML documents, and adds their values to `size`.
 * @throws {ComposeError} for invalid YAML, a non-mapping, or a file beyond the limits.
 */
export function parseDocuments(file: string, text: string, size: ProjectSize, warn?: Warn): readonly Layer[] {
  const { lines, documents } = parseYaml(text, file)
  return documents.map((document) => new DocumentReader(file, lines, document, size, warn).read())
}

/** Writes YAML that parsers of version 1.1 read correctly too. They would take an unquoted `no` for false. */
export const yamlText = (value: unknown): string => stringify(value, { version: '1.1', lineWidth: 0 })

class DocumentReader {
  readonly #file: string
  readonly #lines: LineCounter
  readonly #document: Document.Parsed
  readonly #positions = new Positions()
  readonly #resets: Path[] = []
  /** The ancestors of the node being read. An alias to one of them would recurse forever. */
  readonly #open = new Set<Node>()
  readonly #targets: ReadonlyMap<Alias, Node | undefined>
  readonly #size: ProjectSize
  readonly #warn: Warn | undefined

  constructor(
    file: string,
    lines: LineCounter,
    document: Document.Parsed,
    size: ProjectSize,
    warn: Warn | undefined,
  ) {
    this.#file = file
    this.#lines = lines
    this.#document = document
    this.#targets = aliasTargets(document)
    this.#size = size
    this.#warn = warn
  }

  read(): Layer {
    const [error] = this.#document.errors
    if (error !== undefined) throw new ComposeError(error.message, [], this.#position(error.pos[0]))
    const { contents } = this.#document
    if (!isMap(contents)) throw new ComposeError('must be a mapping', [], this.#position(0))
    const tree = this.#mapping(contents, [])
    return { tree, positions: this.#positions, resets: this.#resets }
  }

  #position(offset: number): Position {
    return { file: this.#file, line: this.#lines.linePos(offset).line }
  }

  #error(text: string, node: Node, path: Path): ComposeError {
    return new ComposeError(text, path, this.#position(node.range?.[0] ?? 0))
  }

  /** Returns the node that an alias stands for, with that node's tag, and any other node itself. */
  #resolve(node: unknown, path: Path): unknown {
    if (!isAlias(node)) return node
    const target = this.#targets.get(node)
    if (target === undefined || this.#open.has(target))
      throw this.#error(
        `alias *${node.source} refers to an anchor that does not exist, or to itself`,
        node,
        path,
      )
    return target
  }

  #count(values: number, characters: number, path: Path): void {
    withLocation(path.slice(0, 3), this.#positions, () => this.#size.add(values, characters))
  }

  #scalar(node: Scalar, path: Path): Value {
    const { source = '', tag, type } = node
    this.#count(0, source.length, path)
    if (tag === 'tag:yaml.org,2002:binary')
      return withLocation(path, this.#positions, () =>
        decodeText(Buffer.from(source, 'base64'), 'this value'),
      )
    if (tag === undefined ? type !== 'PLAIN' : !/:(int|float|bool|null)$/.test(tag)) return source
    const value = readPlainScalar(source)
    if (sizeKeys.includes(path.at(-1) ?? '') && /^\d+(\.0*|(\.\d*)?e\+?\d+)$/i.test(source)) {
      const text = 'Skep reads this size as bytes, unlike Compose, which drops it. Add a unit'
      this.#warn?.(this.#error(text, node, path).message)
    }
    if (value !== undefined) return value
    const text =
      'Skep keeps this value as written, unlike Compose, which reads a date or a number. Put it in quotes'
    if (path[0]?.startsWith('x-') !== true) this.#warn?.(this.#error(text, node, path).message)
    return source
  }

  #value(node: unknown, path: Path): Value {
    if (isScalar(node)) return this.#scalar(node, path)
    if (!isMap(node) && !isSeq(node)) return null
    if (this.#open.size >= limits.projectDepth.max)
      throw this.#error(describeTooDeep('YAML'), node, path.slice(0, 3))
    this.#count(node.items.length, 0, path)
    this.#open.add(node)
    const value = isMap(node) ? this.#mapping(node, path) : this.#list(node.items, path)
    this.#open.delete(node)
    return value
  }

  #list(items: readonly unknown[], path: Path): Value {
    return items
      .filter((item) => getTag(this.#resolve(item, path)) !== '!reset')
      .map((item, index) => {
        this.#note(item, [...path, String(index)])
        return this.#value(this.#resolve(item, path), [...path, String(index)])
      })
  }

  #mapping({ items }: YAMLMap, path: Path): Mapping {
    const named = items.map(({ key, value }) => {
      const name = this.#resolve(key, path)
      return { key, value, name: isScalar(name) ? String(name.value) : '' }
    })
    // With `<<`, the mapping's own keys take precedence, and earlier merged mappings override later ones.
    const merged = named.filter(({ name }) => name === '<<').flatMap(({ value }) => this.#merged(value, path))
    const entries = new Map<string, Value>(merged.reverse().flatMap((mapping) => Object.entries(mapping)))
    const names = new Set<string>()
    for (const { key, value, name } of named) {
      // The library's own check takes quadratic time.
      if (isScalar(key) && names.has(name)) throw this.#error('Map keys must be unique', key, [])
      names.add(name)
      this.#count(0, name.length, path)
      if (name === '<<') continue
      const inner = [...path, name]
      this.#note(key, inner)
      const node = this.#resolve(value, inner)
      const tag = getTag(node)
      if (tag === '!reset' || tag === '!override') this.#resets.push(inner)
      if (tag === '!reset') entries.delete(name)
      else entries.set(name, this.#value(node, inner))
    }
    return Object.fromEntries(entries)
  }

  #merged(value: unknown, path: Path): readonly Mapping[] {
    const node = this.#resolve(value, path)
    this.#count(isSeq(node) ? node.items.length : 0, 0, path)
    return (isSeq(node) ? node.items : [node]).map((item) => {
      const merged = this.#value(this.#resolve(item, path), path)
      if (isMapping(merged)) return merged
      throw this.#positions.error('<< needs a mapping, or a list of mappings', path)
    })
  }

  /** Records the line of the value at `path`. */
  #note(node: unknown, path: Path): void {
    const range = (node as Node | null)?.range
    if (range) this.#positions.set(path, this.#position(range[0]))
  }
}

function getTag(node: unknown): string | undefined {
  return (node as Node | null)?.tag
}

/** Finds the anchors of all aliases in one pass. The library would search the document for each alias. */
function aliasTargets(document: Document): ReadonlyMap<Alias, Node | undefined> {
  const anchors = new Map<string, Node>()
  const targets = new Map<Alias, Node | undefined>()
  visit(document, {
    Node(_, node) {
      if (isAlias(node)) targets.set(node, anchors.get(node.source))
      else if (node.anchor !== undefined) anchors.set(node.anchor, node)
    },
  })
  return targets
}

const integer = /^([-+]?)(0x[\da-f]+|0o?[0-7]+|0b[01]+|0|[1-9]\d*)$/i
const float = /^[-+]?(\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?$/i
const date = /^\d{4}-(0?[1-9]|1[0-2])-\d\d?(T\d\d?:\d\d?:[\d.]+(Z|[-+]\d\d:\d\d)| +\d\d?:\d\d?:[\d.]+)?$/i

/**
 * Reads a YAML scalar without quotes as Compose does: `0440` is octal, and `1_000` is a number. A number becomes a string
 * if JavaScript would print other digits than Go, so `1234567890123456789` stays exact.
 * @returns undefined for what Compose garbles: a date, an integer beyond 64 bits, `.inf` and `.nan`.
 * Behaviour: go-yaml, resolve.
 */
function readPlainScalar(text: string): Value | undefined {
  if (/^(~|null|Null|NULL|)$/.test(text)) return null
  if (/^(true|True|TRUE|false|False|FALSE)$/.test(text)) return text.toLowerCase() === 'true'
  if (date.test(text) || /^[-+]?\.(inf|nan)$/i.test(text)) return undefined
  if (/^-0(\.0*)?$/.test(text)) return '-0'
  const digits = text.startsWith('_') ? text : text.replaceAll('_', '')
  const [, sign, magnitude] = integer.exec(digits) ?? []
  if (magnitude !== undefined) {
    const value = BigInt(magnitude.replace(/^0(?=\d)/, '0o')) * (sign === '-' ? -1n : 1n)
    if (Number.isSafeInteger(Number(value))) return Number(value)
    if (value >= -(2n ** 63n) && value < 2n ** 64n) return String(value)
    return float.test(digits) ? undefined : text
  }
  const value = Number(digits)
  if (!float.test(digits) || !Number.isFinite(value)) return text
  const isShort = value === 0 || (Math.abs(value) >= 1e-4 && Math.abs(value) < 1e6)
  return isShort ? value : value.toExponential().replace(/(?<=e[-+])\d$/, '0$&')
}
