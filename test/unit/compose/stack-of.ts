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

/** The stack of one Compose file. */
export function stackOfText(text: string): Stack {
  return stackOf((path) => (path === '/project/compose.yaml' ? Buffer.from(text) : undefined))
}
