import { ownValue } from '../../env/own.js'
import { errorText } from '../errors.js'
import { printed } from './format.js'
import { toPrintableValue, type TemplateFunction } from './functions.js'
import {
  describe,
  type TemplateCommand,
  type Operand,
  type Pipe,
  type TemplateCall,
  type TemplateNode,
} from './nodes.js'
import { TemplateError, parseTemplate, type Templates } from './parser.js'
import { goQuote } from './quote.js'
import { OutOfSteps, type Steps } from './steps.js'
import {
  isTrue,
  estimateLength,
  sortedEntries,
  typeName,
  type TemplateStruct,
  type TemplateValue,
} from './values.js'

/**
 * Expands a template in the syntax of Go's text/template. This function is pure.
 * @param name the template's name in error messages.
 * @param steps the budget of work, which may be shared with other templates.
 * @throws {TemplateError} with Go's message. A missing field or map key is an error.
 */
export function expandTemplate(
  name: string,
  source: string,
  context: TemplateStruct,
  functions: Readonly<Record<string, TemplateFunction>>,
  steps: Steps,
): string {
  if (!source.includes('{{')) return source
  try {
    const templates = parseTemplate(name, source, new Set(Object.keys(functions)), steps)
    return new Evaluator(name, source, templates, functions, steps).run(context)
  } catch (error) {
    if (error instanceof OutOfSteps) throw new TemplateError(`template: ${name}: ${error.message}`)
    // A RangeError means a stack overflow, or a result beyond the maximum string length.
    if (error instanceof RangeError) throw new TemplateError(`template: ${name}: too deep or too long`)
    throw error
  }
}

/** The result of the previous command; absent for the first of a pipeline. */
type Piped = readonly [] | readonly [TemplateValue]

interface Variable {
  readonly name: string
  value: TemplateValue
}

type Jump = 'break' | 'continue' | undefined

/** Walks a parsed template and builds its output. Behaviour: go text/template/exec.go. */
class Evaluator {
  /** The name of the template that is being expanded, for error messages. */
  #name: string
  readonly #parsedAs: string
  readonly #source: string
  readonly #templates: Templates
  readonly #functions: Readonly<Record<string, TemplateFunction>>
  readonly #steps: Steps
  /** The variables in scope, innermost last. */
  #variables: Variable[] = []
  /** The syntax node being evaluated, for error messages. */
  #node: Operand | TemplateCommand | TemplateCall | undefined
  #out = ''

  constructor(
    name: string,
    source: string,
    templates: Templates,
    functions: Readonly<Record<string, TemplateFunction>>,
    steps: Steps,
  ) {
    this.#name = name
    this.#parsedAs = name
    this.#source = source
    this.#templates = templates
    this.#functions = functions
    this.#steps = steps
  }

  run(context: TemplateStruct): string {
    this.#variables = [{ name: '$', value: context }]
    this.#list(this.#templates.get(this.#name) ?? [], context)
    return this.#out
  }

  #list(nodes: readonly TemplateNode[], dot: TemplateValue): Jump {
    for (const node of nodes) {
      const jump = this.#walk(node, dot)
      if (jump !== undefined) return jump
    }
    return undefined
  }

  #walk(node: TemplateNode, dot: TemplateValue): Jump {
    this.#steps.take()
    switch (node.kind) {
      case 'text':
        this.#write(node.text)
        return undefined
      case 'action': {
        const value = this.#pipe(node.pipe, dot)
        if (node.pipe.variables.length > 0) return undefined
        if (typeof value !== 'string') this.#steps.chargeCharacters(estimateLength(value))
        this.#write(printed(toPrintableValue(value)))
        return undefined
      }
      case 'template':
        this.#call(node, dot)
        return undefined
      case 'break':
      case 'continue':
        return node.kind
      case 'range':
        return this.#scoped(() => this.#range(node, dot))
      case 'if':
      case 'with':
        return this.#scoped(() => {
          const value = this.#pipe(node.pipe, dot)
          if (!isTrue(value)) return this.#list(node.otherwise, dot)
          return this.#list(node.body, node.kind === 'with' ? value : dot)
        })
      default:
        return node satisfies never
    }
  }

  /** Calls `run` in a new scope, and then drops the variables that it declared. */
  #scoped<T>(run: () => T): T {
    const known = this.#variables.length
    const result = run()
    this.#variables.length = known
    return result
  }

  #range(node: TemplateNode & { readonly kind: 'if' | 'with' | 'range' }, dot: TemplateValue): Jump {
    const { pipe, body, otherwise } = node
    const over = this.#pipe(pipe, dot)
    let isEmpty = true
    for (const [key, value] of this.#items(over, pipe)) {
      isEmpty = false
      this.#steps.take()
      const [first, second] = pipe.variables
      if (first !== undefined) this.#set(first, second === undefined ? value : key)
      if (second !== undefined) this.#set(second, value)
      if (this.#scoped(() => this.#list(body, value)) === 'break') return undefined
    }
    return isEmpty ? this.#list(otherwise, dot) : undefined
  }

  *#items(over: TemplateValue, { variables }: Pipe): Generator<readonly [TemplateValue, TemplateValue]> {
    if (typeof over === 'object' && over.kind === 'map') yield* sortedEntries(over)
    else if (typeof over === 'bigint' || (typeof over === 'object' && over.kind === 'uint8')) {
      if (variables.length > 1)
        throw this.#error(`can't use ${printed(over)} to iterate over more than one variable`)
      const isByte = typeof over === 'object'
      for (let value = 0n; value < (isByte ? over.value : over); value++)
        yield [undefined, isByte ? { kind: 'uint8', value } : value]
    } else if (over !== undefined)
      throw this.#error(`range can't iterate over ${printed(toPrintableValue(over))}`)
  }

  #call(node: TemplateCall, dot: TemplateValue): void {
    this.#steps.copy(node.name.length)
    this.#node = node
    const body = this.#templates.get(node.name)
    if (body === undefined) throw this.#error(`template ${goQuote(node.name)} not defined`)
    const value = node.pipe && this.#pipe(node.pipe, dot)
    const name = this.#name
    const variables = this.#variables
    this.#name = node.name
    this.#variables = [{ name: '$', value }]
    this.#list(body, value)
    this.#name = name
    this.#variables = variables
  }

  #pipe(pipe: Pipe, dot: TemplateValue): TemplateValue {
    // Charge for the pipeline by its length, which approximates the number and size of its operands.
    this.#steps.chargeCharacters(pipe.length)
    this.#node = pipe
    let piped: Piped = []
    for (const command of pipe.commands) piped = [this.#command(command, dot, piped)]
    const [value] = piped
    for (const name of pipe.variables) {
      if (pipe.assigns) this.#set(name, value)
      else this.#variables.push({ name, value })
    }
    return value
  }

  #set(name: string, value: TemplateValue): void {
    this.#variable(name).value = value
  }

  #variable(name: string): Variable {
    this.#steps.chargeCharacters(this.#variables.length)
    this.#steps.copy(name.length)
    const variable = this.#variables.findLast((known) => known.name === name)
    if (variable === undefined) throw this.#error(`undefined variable: ${name}`)
    return variable
  }

  #command(command: TemplateCommand, dot: TemplateValue, piped: Piped): TemplateValue {
    const [first, ...others] = command.operands
    const hasArguments = others.length > 0 || piped.length > 0
    if (first.kind === 'function') return this.#function(first, command, others, dot, piped)
    const isPath = first.kind === 'field' || first.kind === 'chain' || first.kind === 'variable'
    if (isPath && first.path.length > 0) return this.#operand(first, dot, hasArguments)
    if (first.kind !== 'pipe') this.#node = first
    if (hasArguments) throw this.#error(`can't give argument to non-function ${describe(first)}`)
    if (first.kind === 'nil') throw this.#error('nil is not a command')
    return this.#operand(first, dot)
  }

  #operand(operand: Operand, dot: TemplateValue, hasArguments = false): TemplateValue {
    this.#node = operand
    switch (operand.kind) {
      case 'dot':
        return dot
      case 'nil':
        return undefined
      case 'literal':
        if (typeof operand.value === 'bigint' && operand.value >= 2n ** 63n)
          throw this.#error(`${operand.source} overflows int`)
        return operand.value
      case 'function':
        return this.#function(operand, operand, [], dot, [])
      case 'pipe':
        return this.#pipe(operand, dot)
      case 'field':
        return this.#path(operand.path, dot, hasArguments)
      case 'variable':
        return this.#path(operand.path, this.#variable(operand.name).value, hasArguments)
      case 'chain': {
        if (operand.of.kind === 'nil')
          throw this.#error(`indirection through explicit nil in ${describe(operand)}`)
        return this.#path(operand.path, this.#operand(operand.of, dot), hasArguments)
      }
      default:
        return operand satisfies never
    }
  }

  /** Resolves a field path. @param hasArguments true if the last field is called with arguments, like a method. */
  #path(path: readonly string[], from: TemplateValue, hasArguments: boolean): TemplateValue {
    return path.reduce((value, field, at) => {
      const isCalled = hasArguments && at === path.length - 1
      if (value === undefined) throw this.#error(`nil data; no entry for key ${goQuote(field)}`)
      if (typeof value === 'object' && value.kind === 'map') {
        if (isCalled) throw this.#error(`${field} is not a method but has arguments`)
        if (Object.hasOwn(value.entries, field)) return value.entries[field]
        throw this.#error(`map has no entry for key ${goQuote(field)}`)
      }
      if (typeof value === 'object' && value.kind === 'struct' && Object.hasOwn(value.fields, field)) {
        if (isCalled) throw this.#error(`${field} has arguments but cannot be invoked as function`)
        return value.fields[field]
      }
      throw this.#error(`can't evaluate field ${field} in type ${typeName(value)}`)
    }, from)
  }

  /**
   * Calls a template function.
   * @param shown the syntax node to quote in the error message if the function throws.
   */
  #function(
    operand: Operand & { readonly kind: 'function' },
    shown: Operand | TemplateCommand,
    others: readonly Operand[],
    dot: TemplateValue,
    piped: Piped,
  ): TemplateValue {
    this.#node = operand
    const { name } = operand
    const definition = ownValue(this.#functions, name)
    if (definition === undefined) throw this.#error(`${goQuote(name)} is not a defined function`)
    const { parameters, rest, call } = definition
    const count = others.length + piped.length
    if (rest !== undefined && count < parameters.length)
      throw this.#error(
        `wrong number of args for ${name}: want at least ${parameters.length} got ${others.length}`,
      )
    if (rest === undefined && count !== parameters.length)
      throw this.#error(`wrong number of args for ${name}: want ${parameters.length} got ${count}`)
    const args: TemplateValue[] = []
    for (const other of others) {
      const value = this.#argument(other, parameters[args.length] ?? rest, dot)
      // `and` and `or` short-circuit.
      if ((name === 'and' && !isTrue(value)) || (name === 'or' && isTrue(value))) return value
      args.push(value)
    }
    for (const value of piped) args.push(this.#checked(value, parameters[args.length] ?? rest))
    // `index` only looks up one key, so it is not charged for the size of the map.
    const read = name === 'index' && typeof args[0] !== 'string' ? args.slice(1) : args
    for (const value of read) this.#steps.chargeCharacters(estimateLength(value))
    try {
      const value = call(args, this.#steps)
      if (typeof value === 'string') this.#steps.copy(value.length)
      return value
    } catch (error) {
      if (error instanceof RangeError) throw error
      this.#node = shown
      throw this.#error(`error calling ${name}: ${errorText(error)}`)
    }
  }

  #argument(operand: Operand, type: 'any' | 'string' | undefined, dot: TemplateValue): TemplateValue {
    this.#node = operand
    if (type !== 'string') return this.#operand(operand, dot)
    if (operand.kind === 'nil') throw this.#error('cannot assign nil to string')
    if (operand.kind === 'literal' && typeof operand.value !== 'string')
      throw this.#error(`expected string; found ${operand.source}`)
    return this.#checked(this.#operand(operand, dot), type)
  }

  #checked(value: TemplateValue, type: 'any' | 'string' | undefined): TemplateValue {
    if (type !== 'string' || typeof value === 'string') return value
    if (value === undefined) throw this.#error('invalid value; expected string')
    throw this.#error(`wrong type for value; expected string; got ${typeName(value)}`)
  }

  #write(text: string): void {
    this.#steps.copy(text.length)
    this.#out += text
  }

  #error(text: string): TemplateError {
    const before = this.#source.slice(0, this.#node?.at)
    const line = before.split('\n').length
    const column = Buffer.byteLength(before.slice(before.lastIndexOf('\n') + 1))
    const where = `${this.#parsedAs}:${line}:${column}: executing ${goQuote(this.#name)}`
    const what = this.#node === undefined ? '' : describe(this.#node)
    return new TemplateError(`template: ${where} at <${what}>: ${text}`)
  }
}
