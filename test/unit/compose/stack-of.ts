import type { ReadFile } from '../../../src/compose/load.js'
import { loadProject, type Project } from '../../../src/compose/project.js'
import { toStack, type Stack } from '../../../src/compose/stack/stack.js'

/** The project `shop` in `/project/compose.yaml`. */
function projectOf(readFile: ReadFile): Project {
  const files = ['/project/compose.yaml']
  return loadProject({ files, envFiles: [], name: 'shop', profiles: [], environment: {}, readFile })
}

export function stackOf(readFile: ReadFile): Stack {
  return toStack(projectOf(readFile), readFile)
}

function only(text: string): ReadFile {
  return (path) => (path === '/project/compose.yaml' ? Buffer.from(text) : undefined)
}

/** The project of one Compose file. */
export function projectOfText(text: string): Project {
  return projectOf(only(text))
}

export function stackOfText(text: string): Stack {
  return stackOf(only(text))
}
