import type { Environment } from '../../compose/env-file.js'
import { locateProject } from '../../compose/locate.js'
import { loadProject, type Project } from '../../compose/project.js'
import { withLocalDataLabels } from '../../compose/stack/local-data.js'
import { toStack, type Stack } from '../../compose/stack/stack.js'
import { readIfThere } from './files.js'

/** Flags of the command. */
interface Source {
  readonly 'compose-file'?: readonly string[] | undefined
  readonly 'env-file'?: readonly string[] | undefined
  readonly 'project-directory'?: string | undefined
  readonly profile?: readonly string[] | undefined
}

type ReadStack = Stack & { readonly project: Project }

/**
 * Reads the Compose files, and prints what deserves a warning.
 * @param name of the stack; without it, the project's name.
 * @throws {ComposeError} with file, line and key of what is wrong.
 */
export function readStack(name: string | undefined, source: Source): ReadStack {
  const project = loadProject({
    ...locateProject({
      workingDirectory: process.cwd(),
      files: source['compose-file'] ?? [],
      envFiles: source['env-file'] ?? [],
      directory: source['project-directory'],
      environment: { ...process.env } as Environment,
      readFile: readIfThere,
    }),
    ...(name !== undefined && { name }),
    profiles: source.profile ?? [],
  })
  for (const warning of project.warnings) console.error(`! ${warning}`)
  const stack = toStack(project, readIfThere)
  return { ...stack, project, services: stack.services.map(withLocalDataLabels) }
}
