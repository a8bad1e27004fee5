import { readFileSync } from 'node:fs'

/** The content of a file, or undefined if there is none. */
export function readProjectFile(path: string): Buffer | undefined {
  try {
    return readFileSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
