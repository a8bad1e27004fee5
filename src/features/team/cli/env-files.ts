// The env files that `skep env import` reads, and that `skep env export` prints.
import { resolve } from 'node:path'
import { parseEnvFiles, reportUnset, type EnvScope } from '../../../cli/compose/env-file.js'
import { resolveProjectName } from '../../../cli/compose/project-name.js'
import { ProjectReader } from '../../../cli/compose/reader.js'
import { readIfThere } from '../../../cli/files.js'
import { readHere } from '../../../cli/names/here.js'
import { readToEnd } from '../../../client/user-file.js'
import { selectsProject, type StoredVariable } from '../../../model/stacks/variables.js'
import { escapedLines } from '../../../model/text/printable.js'
import { commandLine } from '../../../model/text/shell.js'

/**
 * Reads the variables to store. A value that refers to others keeps its references.
 * @param stored the stack's variables, to which the file may refer too.
 */
export function readEnvFile(
  file: string,
  stored: readonly { readonly name: string; readonly value?: string }[],
): readonly StoredVariable[] {
  const reader = new ProjectReader((path) =>
    path === '-' ? readToEnd(0, 'standard input') : readIfThere(path),
  )
  const storedValues = new Map(stored.map(({ name, value }) => [name, value]))
  const variables = new Map<string, StoredVariable>()
  const referred = new Set<string>()
  const scope: EnvScope = {
    lookup: (name) => process.env[name] ?? (variables.has(name) ? undefined : storedValues.get(name)),
    variables: new Map(),
    size: reader.size,
    onUnset: (unset) => reportUnset(unset, (text) => console.error(`! ${text}`)),
    onAssigned({ key: name, value, references, template }) {
      if (value === undefined) return
      // A reference would now lead to the new value, although its line has got the old one.
      if (variables.has(name) && referred.has(name) && !references.includes(name))
        throw new Error(`${name} is set again after another value has used it: set it only once`)
      for (const reference of references) if (reference !== name) referred.add(reference)
      // `PORT=${PORT:-80}` cannot stay a reference.
      variables.set(name, { name, value, template: references.includes(name) ? undefined : template })
    },
  }
  parseEnvFiles([file], reader, scope)
  if (variables.size === 0) throw new Error(`${file} sets no variable: write NAME=VALUE`)
  return [...variables.values()]
}

/** Users delete the file after its import. @throws {Error} if their commands would then mean another stack or other files. */
export function checkKeepsProject(file: string, stack: string, variables: readonly StoredVariable[]): void {
  const names = variables.map(({ name }) => name).filter(selectsProject)
  if (names.length > 0) {
    const rest = `${commandLine(['grep', '-vE', names.join('|'), file])} | ${commandLine(['skep', '-p', stack, 'env', 'import', '-'])}`
    const remedy =
      names.join() === 'COMPOSE_PROJECT_NAME'
        ? `Write \`name: ${stack}\` in the Compose file, delete that line, and import again`
        : `Keep only those lines in the file, after you have stored the others with: ${rest}`
    throw new Error(
      `nothing is stored: ${file} chooses the project with ${names.join(' and ')}, which a command needs before it can ask the swarm. ${remedy}`,
    )
  }

  const withoutFile = readHere((source) => {
    const { shell = {}, firstEnvFiles = [] } = source
    if (source.name !== undefined || !firstEnvFiles.includes(resolve(file))) return stack
    const readFile = (path: string) => (path === resolve(file) ? Buffer.alloc(0) : source.readFile(path))
    return resolveProjectName({ ...source, environment: shell, readFile })
  })
  if (withoutFile !== stack && readHere(resolveProjectName) === stack)
    throw new Error(
      `nothing is stored: the project has its name from a variable in ${file}. Write \`name: ${stack}\` in the Compose file, and import again`,
    )
}

/** Writes an env file that Compose reads too. Each variable comes after those that it refers to. */
export function formatEnvFile(variables: readonly StoredVariable[]): string {
  const unwritten = new Map(variables.map((variable) => [variable.name, variable]))
  const lines: string[] = []
  function write(name: string): void {
    const variable = unwritten.get(name)
    if (variable === undefined) return
    unwritten.delete(name)
    const { value, template } = variable
    for (const [, word = ''] of template?.matchAll(/\$\{?(\w+)/g) ?? []) write(word)
    // A terminal would obey other control characters, so `skep` prints them as escapes that no env file knows.
    if (escapedLines(quote(value)) !== quote(value))
      throw new Error(`${name} has a control character: get it with 'skep env ls --values --format json'`)
    lines.push(`${name}=${quote(template ?? value.split('$').join('$$'))}\n`)
  }
  for (const { name } of variables) write(name)
  return lines.join('')
}

const escapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\\': '\\\\', '"': '\\"' }

const quote = (template: string): string =>
  `"${template.replaceAll(/[\n\r\\"]/g, (char) => escapes[char] ?? char)}"`
