import type { Environment } from '../compose/env-file.js'
import { locateProject } from '../compose/locate.js'
import { loadProject, type Project } from '../compose/project.js'
import { readIfThere } from './files.js'

/** The flags of `skep deploy` that select the Compose files. */
interface Source {
  readonly composeFile?: readonly string[] | undefined
  readonly envFile?: readonly string[] | undefined
  readonly projectDirectory?: string | undefined
  readonly profile?: readonly string[] | undefined
}

/**
 * Loads the Compose files, and prints their warnings.
 * @param name the stack's name. Defaults to the project's name.
 * @throws {ComposeError} with the file, line and key of the mistake.
 */
export function readProject(name: string | undefined, source: Source): Project {
  const project = loadProject({
    ...locateProject({
      workingDirectory: process.cwd(),
      files: source.composeFile ?? [],
      envFiles: source.envFile ?? [],
      directory: source.projectDirectory,
      environment: { ...process.env } as Environment,
      readFile: readIfThere,
    }),
    ...(name !== undefined && { name }),
    profiles: source.profile ?? [],
  })
  for (const warning of project.warnings) console.error(`! ${warning}`)
  return project
}
