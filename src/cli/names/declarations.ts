// Looks names up in the project's Compose files. The Compose loader is slow to import, so `index.ts` imports this file
// only on demand.
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import { NoComposeFile } from '../compose/locate.js'
import { findDeclaration } from '../compose/project.js'
import { findCurrentProject, readHere } from './here.js'

/** Finds a service or volume in this directory's project. @throws {ComposeError} if an invalid file may declare it. */
export function findLocalDeclaration(section: 'services' | 'volumes', key: string) {
  // If the project does not load, skip its env files: a mistake there must neither hide short names nor block full ones.
  const variables = findCurrentProject() ? {} : { COMPOSE_DISABLE_ENV_FILE: '1', COMPOSE_ENV_FILES: '' }
  return readHere((source) => findDeclaration(source, section, key), NoComposeFile, variables)
}

/**
 * Checks that a stack's name is unambiguous here.
 * @throws {Error} if this directory's project, which is a different stack, has a service of the same name.
 */
export function mustMeanStack(name: string): void {
  const here = findCurrentProject()?.stack
  if (here !== undefined && here !== name && findLocalDeclaration('services', name) !== undefined)
    throw new Error(
      `${name} can mean stack ${name} or service ${toServiceName(here, name)}: write the service's full name, or leave this directory`,
    )
}
