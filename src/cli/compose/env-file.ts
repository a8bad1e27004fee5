import { posix } from 'node:path'
import { ComposeError } from '../../compose/positions.js'
import { DirectoryError, type ReadFile } from '../../compose/project.js'
import { ownValue } from '../../env/own.js'
import type { Environment } from '../../compose/model.js'
import { interpolate, type Lookup } from './interpolate.js'

/** Returns a lookup for the variables in `environment`. */
export function createLookup(environment: Readonly<Record<string, string | null>>): Lookup {
  return (name) => ownValue(environment, name) ?? undefined
}

const escapes: Readonly<Record<string, string>> = {
  n: '\n',
  r: '\r',
  t: '\t',
  f: '\f',
  v: '\v',
  a: '\x07',
  b: '\b',
}

/** `KEY=value`, `KEY: value`, or `KEY` alone, with or without `export`. */
const keyPattern = /^(?:export\s+)?([\w.[\]-]+)[^\S\n]*(?:([=:])[^\S\n]*|(?=\n|$))/
/** A quoted value, which may span several lines. */
const quotedPattern = /^(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)')/s

/**
 * Parses a `.env` file, and merges its variables over `earlier`. Unquoted and double-quoted values are interpolated,
 * first from `lookup`, then from the variables read so far. A name without a value gets its value from `lookup`.
 * @throws {Error} for a line that is not an assignment.
 */
export function parseEnvFile(text: string, lookup: Lookup, earlier: Environment = {}): Environment {
  const environment = new Map(Object.entries(earlier))
  const variable: Lookup = (name) => lookup(name) ?? environment.get(name)
  let rest = text.replaceAll('\r\n', '\n')
  for (;;) {
    rest = rest.replace(/^(?:\s+|#.*)+/, '')
    if (rest === '') return Object.fromEntries(environment)
    const [matched, key = '', assign] = keyPattern.exec(rest) ?? []
    if (matched === undefined) throw new Error(`cannot read ${JSON.stringify(rest.split('\n', 1)[0])}`)
    rest = rest.slice(matched.length)
    if (assign === undefined) {
      const value = lookup(key)
      if (value !== undefined) environment.set(key, value)
      continue
    }
    const { value, length } = readValue(rest, variable)
    environment.set(key, value)
    rest = rest.slice(length)
  }
}

function readValue(text: string, lookup: Lookup): { readonly value: string; readonly length: number } {
  const [quoted, double, single] = quotedPattern.exec(text) ?? []
  if (quoted === undefined) {
    if (/^["']/.test(text)) throw new Error(`quote without an end: ${text.split('\n', 1)[0] ?? ''}`)
    const [line = ''] = text.split('\n', 1)
    const [value = ''] = line.split(' #', 1)
    return { value: interpolate(value.trimEnd(), lookup), length: line.length }
  }
  if (double === undefined) return { value: (single ?? '').replaceAll("\\'", "'"), length: quoted.length }
  const unescaped = double.replace(/\\([abfnrtv"\\$])/g, (_, char: string) =>
    char === '$' ? '$$' : (escapes[char] ?? char),
  )
  return { value: interpolate(unescaped, lookup), length: quoted.length }
}

/** Parses an env file with `format: raw`, in which everything after `=` is the literal value. */
export function parseRawEnvFile(text: string, lookup: Lookup, earlier: Environment = {}): Environment {
  const lines = text.split(/\r?\n/).filter((line) => line.trim() !== '' && !line.startsWith('#'))
  const variables = new Map<string, string>()
  for (const line of lines) {
    const [name = '', value = lookup(name)] = line.split(/=(.*)/s)
    if (value !== undefined) variables.set(name, value)
  }
  return { ...earlier, ...Object.fromEntries(variables) }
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

/** Reads env files, and returns their variables merged with `outer`, which takes precedence. */
export function loadEnvironment(
  files: readonly string[],
  outer: Environment,
  readFile: ReadFile,
): Environment {
  let variables: Environment = {}
  for (const file of files) {
    const content = readFile(file)
    if (content === undefined) throw new ComposeError(`cannot find ${file}`)
    try {
      variables = parseEnvFile(content.toString('utf8'), createLookup(outer), variables)
    } catch (error) {
      throw new ComposeError(`${file}: ${(error as Error).message}`)
    }
  }
  return { ...variables, ...outer }
}
