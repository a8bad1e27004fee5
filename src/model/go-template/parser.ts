import { errorText } from '../errors.js'
import { tokenize, type Token, type TokenKind } from './lexer.js'
import type { TemplateCommand, Operand, Pipe, TemplateNode } from './nodes.js'
import { readNumber } from './number.js'
import { goQuote, unquote } from './quote.js'
import type { Steps } from './steps.js'

/** Thrown if a template cannot be parsed or expanded. The message is the same as Go's. */
export class TemplateError extends Error {}

/** The main template and the templates that it defines, by name. */
export type Templates = ReadonlyMap<string, readonly TemplateNode[]>

/**
 * Parses a template. Behaviour: go text/template/parse/parse.go.
 * @param functions the names of the functions that templates may call.
 * @throws {TemplateError | OutOfSteps}
 */
export function parseTemplate(
  name: string,
  source: string,
  functions: ReadonlySet<string>,
  steps: Steps,
): Templates {
  return new Parser(name, source, functions, steps).parse()
}

/** Parser state for one template. Each `{{define}}` and `{{block}}` starts a new scope. */
interface Scope {
  variables: string[]
  ranges: number
  /** The start offset of the action that is being parsed. */
  actionAt: number | undefined
}

const newScope = (): Scope => ({ variables: ['$'], ranges: 0, actionAt: undefined })

type Ended = 'end' | 'else'

class Parser {
  readonly #name: string
  readonly #source: string
  readonly #functions: ReadonlySet<string>
  readonly #steps: Steps
  readonly #tokens: readonly Token[]
  readonly #templates = new Map<string, readonly TemplateNode[]>()
  #next = 0
  /** The index of the furthest token read so far. Go reports that token's line in errors. */
  #seen = 0
  #scope = newScope()

  constructor(name: string, source: string, functions: ReadonlySet<string>, steps: Steps) {
    this.#name = name
    this.#source = source
    this.#functions = functions
    this.#steps = steps
    this.#tokens = tokenize(source, steps)
  }

  parse(): Templates {
    const nodes: TemplateNode[] = []
    while (this.#peek().kind !== 'end of text') {
      const start = this.#next
      if (this.#peek().kind === 'left delimiter') {
        this.#take()
        if (this.#takeKeyword('define')) {
          this.#define()
          continue
        }
        this.#next = start
      }
      const node = this.#textOrAction()
      if (typeof node === 'string') throw this.#error(`unexpected {{${node}}}`)
      nodes.push(node)
    }
    this.#add(this.#name, nodes)
    return this.#templates
  }

  #define(): void {
    const context = 'define clause'
    const token = this.#take()
    if (token.kind !== 'string') throw this.#unexpected(token, context)
    this.#inNewScope(() => {
      const name = this.#text(token)
      this.#expect('right delimiter', context)
      this.#add(name, this.#body(context))
    })
  }

  #inNewScope(run: () => void): void {
    const outer = this.#scope
    this.#scope = newScope()
    run()
    this.#scope = outer
  }

  #add(name: string, nodes: readonly TemplateNode[]): void {
    const known = this.#templates.get(name)
    if (known === undefined || isBlank(known)) this.#templates.set(name, nodes)
    else if (!isBlank(nodes)) throw this.#error(`template: multiple definition of template ${goQuote(name)}`)
  }

  /** Parses up to `{{end}}`. */
  #body(context: string): readonly TemplateNode[] {
    const { nodes, end } = this.#list()
    if (end !== 'end') throw this.#error(`unexpected {{${end}}} in ${context}`)
    return nodes
  }

  #list(): { readonly nodes: readonly TemplateNode[]; readonly end: Ended } {
    const nodes: TemplateNode[] = []
    while (this.#peek().kind !== 'end of text') {
      const node = this.#textOrAction()
      if (typeof node === 'string') return { nodes, end: node }
      nodes.push(node)
    }
    throw this.#error('unexpected EOF')
  }

  #textOrAction(): TemplateNode | Ended {
    const token = this.#take()
    if (token.kind === 'text') return { kind: 'text', text: token.text }
    if (token.kind !== 'left delimiter') throw this.#unexpected(token, 'input')
    this.#scope.actionAt = token.at
    const node = this.#action()
    this.#scope.actionAt = undefined
    return node
  }

  #action(): TemplateNode | Ended {
    const token = this.#peek()
    if (token.kind === 'keyword' && token.text !== 'nil' && token.text !== 'define') {
      this.#take()
      return this.#control(token.text)
    }
    return { kind: 'action', pipe: this.#pipe('command') }
  }

  #control(keyword: string): TemplateNode | Ended {
    switch (keyword) {
      case 'if':
      case 'with':
      case 'range':
        return this.#branch(keyword)
      case 'break':
      case 'continue':
        this.#expect('right delimiter', `{{${keyword}}}`)
        if (this.#scope.ranges === 0) throw this.#error(`{{${keyword}}} outside {{range}}`)
        return { kind: keyword }
      case 'template':
        return this.#template()
      case 'block':
        return this.#block()
      case 'else': {
        const { kind, text } = this.#peek()
        if (kind !== 'keyword' || (text !== 'if' && text !== 'with')) this.#expect('right delimiter', 'else')
        return 'else'
      }
      default:
        this.#expect('right delimiter', 'end')
        return 'end'
    }
  }

  #branch(kind: 'if' | 'with' | 'range'): TemplateNode {
    const known = this.#scope.variables.length
    const pipe = this.#pipe(kind)
    if (kind === 'range') this.#scope.ranges++
    const { nodes: body, end } = this.#list()
    if (kind === 'range') this.#scope.ranges--
    const otherwise = end === 'else' ? this.#else(kind) : []
    this.#scope.variables.length = known
    return { kind, pipe, body, otherwise }
  }

  #else(kind: 'if' | 'with' | 'range'): readonly TemplateNode[] {
    // `{{else if}}` shares the `{{end}}` of the outer `if`.
    if (kind !== 'range' && this.#takeKeyword(kind)) return [this.#branch(kind)]
    const { nodes, end } = this.#list()
    if (end !== 'end') throw this.#error(`expected end; found {{${end}}}`)
    return nodes
  }

  #template(): TemplateNode {
    const context = 'template clause'
    const token = this.#take()
    const name = this.#templateName(token, context)
    if (this.#peek().kind === 'right delimiter') {
      this.#take()
      return { kind: 'template', name, at: token.at }
    }
    return { kind: 'template', name, pipe: this.#pipe(context), at: token.at }
  }

  #block(): TemplateNode {
    const context = 'block clause'
    const token = this.#take()
    const name = this.#templateName(token, context)
    const pipe = this.#pipe(context)
    this.#inNewScope(() => this.#add(name, this.#body(context)))
    return { kind: 'template', name, pipe, at: token.at }
  }

  #templateName(token: Token, context: string): string {
    if (token.kind !== 'string') throw this.#unexpected(token, context)
    return this.#text(token)
  }

  #pipe(context: string, end: TokenKind = 'right delimiter'): Pipe {
    const { at } = this.#peek()
    const { variables, assigns } = this.#targets(context)
    const commands: TemplateCommand[] = []
    while (this.#peek().kind !== end) {
      if (!startsOperand(this.#peek())) throw this.#unexpected(this.#take(), context)
      commands.push(this.#command())
    }
    const length = this.#take().at - at
    if (commands.length === 0) throw this.#error(`missing value for ${context}`)
    const constantAt = commands.findIndex(
      ({ operands: [first] }, stage) => stage > 0 && ['literal', 'dot', 'nil'].includes(first.kind),
    )
    if (constantAt > 0) throw this.#error(`non executable command in pipeline stage ${constantAt + 1}`)
    return { kind: 'pipe', variables, assigns, commands, length, at }
  }

  /** Parses the variables before a pipeline: `$x :=` or `$x =`. `range` allows two variables. */
  #targets(context: string): Pick<Pipe, 'variables' | 'assigns'> {
    const variables: string[] = []
    for (;;) {
      const start = this.#next
      const variable = this.#peek()
      if (variable.kind !== 'variable') return { variables, assigns: false }
      this.#take()
      const { kind, text } = this.#peek()
      const isList = kind === 'symbol' && text === ','
      if (kind !== 'assign' && kind !== 'declare' && !isList) {
        this.#next = start
        return { variables, assigns: false }
      }
      this.#take()
      variables.push(variable.text)
      this.#scope.variables.push(variable.text)
      if (!isList) return { variables, assigns: kind === 'assign' }
      if (context !== 'range' || variables.length > 1)
        throw this.#error(`too many declarations in ${context}`)
      if (!['variable', 'right delimiter', 'right paren'].includes(this.#peek().kind))
        throw this.#error('range can only initialize variables')
    }
  }

  /** Parses a command: operands separated by spaces. Also consumes the `|` that follows it. */
  #command(): TemplateCommand {
    const { at } = this.#peek()
    const operands: Operand[] = []
    for (;;) {
      const operand = this.#operand()
      if (operand !== undefined) operands.push(operand)
      const { kind } = this.#adjacent()
      if (kind === 'space') continue
      if (kind === 'pipe') this.#take()
      else if (kind !== 'right delimiter' && kind !== 'right paren')
        throw this.#unexpected(this.#take(), 'operand')
      const [first, ...others] = operands
      if (first === undefined) throw this.#error('empty command')
      return { kind: 'command', operands: [first, ...others], at }
    }
  }

  #operand(): Operand | undefined {
    const term = this.#term()
    const first = this.#adjacent()
    if (term === undefined || first.kind !== 'field') return term
    const path: string[] = []
    while (this.#adjacent().kind === 'field') path.push(this.#take().text.slice(1))
    // Go reports a field chain at the position of its second part.
    const { at } = first
    switch (term.kind) {
      case 'field':
      case 'variable':
        return { ...term, path: [...term.path, ...path], at }
      case 'literal':
      case 'nil':
      case 'dot': {
        const shown = term.kind === 'literal' ? term.source : term.kind === 'dot' ? '.' : 'nil'
        throw this.#error(`unexpected . after term ${goQuote(shown)}`)
      }
      default:
        return { kind: 'chain', of: term, path, at }
    }
  }

  #term(): Operand | undefined {
    const token = this.#peek()
    if (!startsOperand(token)) return undefined
    const { text, at } = this.#take()
    switch (token.kind) {
      case 'identifier':
        if (!this.#functions.has(text)) throw this.#error(`function ${goQuote(text)} not defined`)
        return { kind: 'function', name: text, at }
      case 'dot':
        return { kind: 'dot', at }
      case 'keyword':
        return { kind: 'nil', at }
      case 'variable':
        this.#steps.chargeCharacters(this.#scope.variables.length)
        if (!this.#scope.variables.includes(text)) throw this.#error(`undefined variable ${goQuote(text)}`)
        return { kind: 'variable', name: text, path: [], at }
      case 'field':
        return { kind: 'field', path: [text.slice(1)], at }
      case 'left paren':
        return this.#pipe('parenthesized pipeline', 'right paren')
      default:
        return { kind: 'literal', value: this.#literal(token), source: text, at }
    }
  }

  #literal(token: Token): string | boolean | bigint | number {
    if (token.kind === 'bool') return token.text === 'true'
    if (token.kind === 'string') return this.#text(token)
    if (token.kind === 'character') {
      const [character, ...more] = Array.from(this.#text(token))
      if (more.length > 0) throw this.#error(`malformed character constant: ${token.text}`)
      if (character === undefined) throw this.#error('invalid syntax')
      return BigInt(character.codePointAt(0) ?? 0)
    }
    try {
      return readNumber(token.text)
    } catch (error) {
      throw this.#error(errorText(error))
    }
  }

  #text({ text }: Token): string {
    const value = unquote(text)
    if (value === undefined) throw this.#error('invalid syntax')
    return value
  }

  /** The next token, which may be a space. */
  #adjacent(): Token {
    this.#seen = Math.max(this.#seen, this.#next)
    return this.#tokens[this.#next] ?? { kind: 'end of text', text: '', at: this.#source.length }
  }

  #peek(): Token {
    while (this.#adjacent().kind === 'space') this.#next++
    return this.#adjacent()
  }

  #take(): Token {
    const token = this.#peek()
    this.#next++
    return token
  }

  #takeKeyword(text: string): boolean {
    const token = this.#peek()
    const isIt = token.kind === 'keyword' && token.text === text
    if (isIt) this.#next++
    return isIt
  }

  #expect(kind: TokenKind, context: string): void {
    const token = this.#take()
    if (token.kind !== kind) throw this.#unexpected(token, context)
  }

  #unexpected(token: Token, context: string): TemplateError {
    if (token.kind !== 'error') return this.#error(`unexpected ${shown(token)} in ${context}`)
    const { actionAt } = this.#scope
    if (actionAt === undefined || this.#getLine(actionAt) === this.#getLine(token.at))
      return this.#error(token.text)
    const where = `started at ${this.#name}:${this.#getLine(actionAt)}`
    return this.#error(`${token.text}${token.text.endsWith(' action') ? '' : ' in action'} ${where}`)
  }

  #error(text: string): TemplateError {
    const line = this.#getLine(this.#tokens[this.#seen]?.at ?? this.#source.length)
    return new TemplateError(`template: ${this.#name}:${line}: ${text}`)
  }

  #getLine(at: number): number {
    return this.#source.slice(0, at).split('\n').length
  }
}

const operandKinds: ReadonlySet<TokenKind> = new Set([
  'bool',
  'character',
  'dot',
  'field',
  'identifier',
  'left paren',
  'number',
  'string',
  'variable',
])

function startsOperand({ kind, text }: Token): boolean {
  return operandKinds.has(kind) || (kind === 'keyword' && text === 'nil')
}

function shown({ kind, text }: Token): string {
  if (kind === 'end of text') return 'EOF'
  if (kind === 'keyword' || kind === 'dot') return `<${text}>`
  return Buffer.byteLength(text) > 10
    ? `${goQuote(Array.from(text).slice(0, 10).join(''))}...`
    : goQuote(text)
}

/** A template that contains only whitespace may be redefined. */
function isBlank(nodes: readonly TemplateNode[]): boolean {
  return nodes.every((node) => node.kind === 'text' && node.text.trim() === '')
}
