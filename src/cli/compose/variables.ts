// Gathers a project's variables from the shell, the env files and the swarm, each with its origin. Once a stack stores
// variables, they take the place of `.env`. The swarm judges all other local values.
import { posix } from 'node:path'
import type { Lookup } from '../../compose/interpolate.js'
import { findStoredVariables } from '../../compose/stored-variables.js'
import { toVariable, type Variable } from '../../compose/variable-uses.js'
import { selectsProject } from '../../model/stacks/variables.js'
import { createLookup, readVariables } from './env-file.js'
import { chooseEnvFiles, type ProjectSource } from './locate.js'
import { getProjectDirectory } from './project-name.js'
import { ProjectReader } from './reader.js'

export interface ProjectEnvironment {
  /** The variables for interpolation. */
  readonly variables: ReadonlyMap<string, Variable>
  readonly stored: ReadonlyMap<string, Variable>
  /** The path of `.env`, if the stored variables take its place. */
  readonly ignoredFile: string | undefined
  /** What this machine has in that file. */
  readonly ignored: ReadonlyMap<string, Variable>
}

/** @throws {ComposeError} for a line of an env file that is no assignment, unless the source is for an outline. */
export function readEnvironment(source: ProjectSource, warn: (text: string) => void): ProjectEnvironment {
  const { shell = source.environment, stored: { variables: sent = [] } = {} } = source
  const ignoresFiles = sent.length > 0 && source.envFiles.length === 0
  const storedValues = new Map(sent.map(({ name, value }) => [name, value]))
  const inShell = createLookup(shell)

  // The file that has named the Compose files comes first, and takes precedence over the one beside them.
  const directory = getProjectDirectory(source)
  const { firstEnvFiles = [] } = source
  const laterEnvFiles = chooseEnvFiles(directory, source).filter((path) => !firstEnvFiles.includes(path))
  let inFiles = new Map<string, Variable>()
  for (const files of [firstEnvFiles, laterEnvFiles]) {
    const earlier = inFiles
    const lookup: Lookup = (name) => inShell(name) ?? earlier.get(name)?.value ?? storedValues.get(name)
    const read = readVariables(
      files,
      lookup,
      new ProjectReader(source.readFile),
      ignoresFiles ? () => {} : warn,
    )
    if (read.brokenLine !== undefined && !ignoresFiles && source.outline === undefined) throw read.brokenLine
    inFiles = new Map([...read.variables, ...earlier])
  }

  const isIgnored = (name: string) => ignoresFiles && !selectsProject(name)
  const ignored = new Map([...inFiles].filter(([name]) => isIgnored(name)))
  const local = new Map([...inFiles].filter(([name]) => !isIgnored(name)))
  for (const [name, value] of Object.entries(shell)) local.set(name, toVariable(value, 'shell'))
  const stored = findStoredVariables(sent, (name) => local.get(name)?.value)

  const variables = new Map(local)
  for (const [name, { value }] of ignored) {
    if (value && !local.has(name)) variables.set(name, { value: undefined, origin: 'ignored' })
  }
  for (const [name, variable] of stored) {
    const own = local.get(name)
    // Even an empty local value must not pass for a variable that nobody has set.
    const origin = inShell(name) === undefined ? 'file' : 'shell'
    variables.set(name, own === undefined || own.value === variable.value ? variable : { ...own, origin })
  }
  const dotEnv = posix.join(directory, '.env')
  const ignoredFile = sent.length > 0 && !source.envFiles.includes(dotEnv) ? dotEnv : undefined
  return { variables, stored, ignoredFile, ignored }
}
