// Reads env files: `.env`, `--env-file`, `env_file` and `label_file`. Errors give the line, but never a part of a value.
import { posix } from 'node:path'
import { ComposeError, type Position } from '../../compose/positions.js'
import { DirectoryError, type ReadFile } from '../../compose/project.js'
import type { ProjectSize } from '../../compose/size.js'
import { toVariable, type Variable } from '../../compose/variable-uses.js'
import { ownValue } from '../../env/own.js'
import { errorText } from '../../model/errors.js'
import { interpolate, type Lookup, type OnMissing, type Use } from '../../compose/interpolate.js'
import type { ProjectReader } from './reader.js'

/** Returns a lookup for the variables in `environment`. */
export function createLookup(environment: Readonly<Record<string, string | null>>): Lookup {
  return (name) => ownValue(environment, name) ?? undefined
}

/** Returns a lookup that adds each use of a variable to `size`. */
export function countingLookup(lookup: Lookup, size: ProjectSize): Lookup {
  return (name) => {
    const value = lookup(name)
    size.add(1, value?.length ?? 0)
    return value
  }
}

/** A variable that a value in an env file uses, although it is unset and has no default. */
export interface UnsetVariable extends Position {
  readonly name: string
  readonly use: Use
  /** The variable whose value uses it. */
  readonly key: string
}

/** The state that the env files of one list share. */
export interface EnvScope {
  /** Finds the variables from outside the files, which take precedence in interpolation. */
  readonly lookup: Lookup
  /** The variables of the earlier files. Parsing a file adds to them. */
  readonly variables: Map<string, string>
  readonly size: ProjectSize
  readonly onUnset: (variable: UnsetVariable) => void
  readonly onAssigned?: (assignment: EnvLine) => void
  /**
   * Gets the error of a line, instead of the caller. The next line is read then, unless this throws.
   * @param key absent if the line is no assignment.
   */
  readonly onInvalid?: (error: ComposeError, key: string | undefined, line: string) => void
}

export interface EnvLine {
  readonly key: string
  /** Undefined for a line that has only a name, if that variable is unset. */
  readonly value: string | undefined
  /** The variables that the value was made from. */
  readonly references: readonly string[]
  /** The value before interpolation, in the syntax of Compose files. */
  readonly template?: string | undefined
}

/** After so many invalid lines, the file is probably no env file at all. */
const maxInvalidLines = 100

const escapes: Readonly<Record<string, string>> = {
  n: '\n',
  r: '\r',
  t: '\t',
  f: '\f',
  v: '\v',
  a: '\x07',
  b: '\b',
}

/** White space, or a comment. */
const gapPattern = /^(?:\s+|#[^\n]*)/
/** `KEY=value`, `KEY: value`, or `KEY` alone, with or without `export`. */
const keyPattern = /^(?:export\s+)?([\w.[\]-]+)[^\S\n]*(?:([=:])[^\S\n]*|(?=\n|$))/
/** A quoted value, which may span several lines. */
const quotedPattern = /^(?:"([^"\\]*(?:\\.[^"\\]*)*)"|'([^'\\]*(?:\\.[^'\\]*)*)')/s

/** Compose takes a word after the closing quote for a variable without a value, so it is lost without an error. */
const lostWordPattern = /^[^\S\n]*[\w.[\]-]+[^\S\n]*(?:\n|$)/

const noAssignment = 'cannot read this line: write NAME=VALUE, in a UTF-8 file'

/**
 * Parses a `.env` file into the scope's variables. Unquoted and double-quoted values are interpolated, first from the
 * scope's lookup, then from the variables read so far. A name without a value gets its value from the lookup.
 * @throws {ComposeError} for a line that is not an assignment.
 */
export function parseEnvFile(file: string, text: string, scope: EnvScope): void {
  const { lookup, variables, size, onUnset } = scope
  const outer = countingLookup(lookup, size)
  const any = countingLookup((name) => lookup(name) ?? variables.get(name), size)
  let rest = text.replaceAll(/\r\n?/g, '\n')
  let line = 1
  let invalidLines = 0
  const skip = (length: number) => {
    for (let at = 0; at < length; at++) if (rest[at] === '\n') line++
    rest = rest.slice(length)
  }
  const locate = (error: unknown) =>
    error instanceof ComposeError ? error : new ComposeError(errorText(error), [], { file, line })

  function readValueOf(key: string): EnvLine {
    const { literal, template = '', length } = readValue(rest)
    const references = new Set<string>()
    const observed: Lookup = (name) => {
      references.add(name)
      return any(name)
    }
    const missing: OnMissing = (name, use) => onUnset({ file, line, name, use, key })
    const value = literal ?? interpolate(template, observed, missing)
    skip(length)
    return { key, value, references: [...references], template: references.size > 0 ? template : undefined }
  }

  function readLine(): void {
    const [written = ''] = rest.split('\n', 1)
    const [matched, key, assign] = keyPattern.exec(rest) ?? []
    try {
      if (matched === undefined || key === undefined) throw new Error(noAssignment)
      skip(matched.length)
      const assignment =
        assign === undefined ? { key, value: outer(key), references: [key] } : readValueOf(key)
      if (assignment.value !== undefined) variables.set(key, assignment.value)
      scope.onAssigned?.(assignment)
    } catch (error) {
      if (scope.onInvalid === undefined || ++invalidLines > maxInvalidLines) throw error
      scope.onInvalid(locate(error), key, written)
      const [quoted = ''] = quotedPattern.exec(rest) ?? []
      skip(quoted.length)
      skip(rest.includes('\n') ? rest.indexOf('\n') : rest.length)
    }
    size.add(1, 0)
  }

  try {
    size.add(1, text.length)
    while (rest.length > 0) {
      const [gap] = gapPattern.exec(rest) ?? []
      if (gap === undefined) readLine()
      else skip(gap.length)
    }
  } catch (error) {
    throw locate(error)
  }
}

/** Reads the value at the start of a text. It is literal if it is in single quotes. */
function readValue(text: string): {
  readonly literal?: string
  readonly template?: string
  readonly length: number
} {
  const [quoted, double, single] = quotedPattern.exec(text) ?? []
  if (quoted === undefined) {
    if (/^["']/.test(text)) throw new Error('quote without an end')
    const [line = ''] = text.split('\n', 1)
    const [value = ''] = line.split(' #', 1)
    return { template: value.trimEnd(), length: line.length }
  }
  if (lostWordPattern.test(text.slice(quoted.length)))
    throw new Error(
      'the value goes on after its closing quote, and Compose drops the rest. ' +
        "To keep the whole value, put it in single quotes, and write \\' for each ' in it. " +
        'If a database already has the cut password, delete the rest',
    )
  if (double === undefined) return { literal: (single ?? '').replaceAll("\\'", "'"), length: quoted.length }
  const template = double.replace(/\\([abfnrtv"\\$])/g, (_, char: string) =>
    char === '$' ? '$$' : (escapes[char] ?? char),
  )
  return { template, length: quoted.length }
}

/**
 * Parses an env file with `format: raw`, in which everything after `=` is the literal value.
 * Behaviour: docker/cli pkg/kvfile.
 * @throws {ComposeError} for an invalid name.
 */
export function parseRawEnvFile(
  file: string,
  text: string,
  { lookup, variables, size, onAssigned }: EnvScope,
): void {
  const outer = countingLookup(lookup, size)
  size.add(1, text.length)
  for (const [index, written] of text.split(/\r\n?|\n/).entries()) {
    const line = written.trimStart()
    if (line === '' || line.startsWith('#')) continue
    const [name = '', value = outer(name)] = line.split(/=(.*)/s)
    if (!/^[^\s\0]+$/.test(name)) throw new ComposeError(noAssignment, [], { file, line: index + 1 })
    if (value !== undefined) variables.set(name, value)
    onAssigned?.({ key: name, value, references: line.includes('=') ? [] : [name] })
    size.add(1, 0)
  }
}

/**
 * Warns of an unset `${A}`, as Compose does.
 * @throws {ComposeError} for an unset `$A`, which is usually a part of a password. So the error does not show its name.
 */
export function reportUnset(variable: UnsetVariable, warn: (text: string) => void): void {
  const { file, name, use } = variable
  if (use === 'bare') throw refuseCutValue(variable)
  if (use === 'braced') warn(describeUnset(name, file))
}

function refuseCutValue(variable: UnsetVariable): ComposeError {
  return new ComposeError(
    'has a $ before a name that is not set, and Compose cuts both out of the value. ' +
      'To keep the whole value, put it in single quotes, or write $$ for each $. ' +
      'If a database already has the cut password, delete the $ and the letters, digits and _ after it. ' +
      'For a variable that may be unset, write ${NAME}',
    [variable.key],
    variable,
  )
}

export function describeUnset(name: string, file: string): string {
  return `variable ${name} is not set: ${file} gets an empty text in its place`
}

/** Returns a directory's `.env`, if it has one. Many Python projects have a directory of that name, which Compose ignores. */
export function listStandardEnvFiles(directory: string, readFile: ReadFile): readonly string[] {
  try {
    return [posix.join(directory, '.env')].filter((path) => readFile(path) !== undefined)
  } catch (error) {
    if (error instanceof DirectoryError) return []
    throw error
  }
}

/** Reads env files into a scope. Later files override earlier ones. */
export function parseEnvFiles(files: readonly string[], reader: ProjectReader, scope: EnvScope): void {
  for (const file of files) {
    const text = reader.text(file)
    if (text === undefined) throw new ComposeError(`cannot find ${file}`)
    parseEnvFile(file, text, scope)
  }
}

/**
 * Returns a scope, and the map in which it collects the variables. A misread value gets a refusal, which counts only if
 * something uses the variable.
 * @param onBrokenLine gets the error of a line that is no assignment. By default, parsing throws it.
 */
export function startVariables(
  lookup: Lookup,
  size: ProjectSize,
  warn: (text: string) => void,
  onBrokenLine?: (error: ComposeError) => void,
): { readonly scope: EnvScope; readonly variables: Map<string, Variable> } {
  const variables = new Map<string, Variable>()
  let cutValue: ComposeError | undefined
  const scope: EnvScope = {
    lookup,
    variables: new Map(),
    size,
    onUnset(variable) {
      if (variable.use === 'bare') cutValue ??= refuseCutValue(variable)
      else reportUnset(variable, warn)
    },
    onAssigned({ key, value, references }) {
      const inherited = references.map((name) => variables.get(name)?.refusal).find(Boolean)
      const refusal = cutValue ?? inherited
      cutValue = undefined
      if (value !== undefined || !variables.has(key))
        variables.set(key, { ...toVariable(value, 'file'), references, refusal })
    },
    onInvalid(error, key) {
      cutValue = undefined
      if (key !== undefined) variables.set(key, { value: '', origin: 'file', refusal: error })
      else if (onBrokenLine === undefined) throw error
      else onBrokenLine(error)
    },
  }
  return { scope, variables }
}

/** Reads env files for interpolation. @returns their variables, and the error of the first line that is no assignment. */
export function readVariables(
  files: readonly string[],
  lookup: Lookup,
  reader: ProjectReader,
  warn: (text: string) => void,
): { readonly variables: ReadonlyMap<string, Variable>; readonly brokenLine: ComposeError | undefined } {
  let brokenLine: ComposeError | undefined
  const { scope, variables } = startVariables(lookup, reader.size, warn, (error) => (brokenLine ??= error))
  parseEnvFiles(files, reader, scope)
  return { variables, brokenLine }
}
