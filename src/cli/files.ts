import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { DirectoryError } from '../compose/project.js'

/** Caches standard input, which can be read only once. */
let standardInput: Buffer | undefined

/** Reads a file, or returns undefined if it does not exist. The path `<cwd>/-` (a resolved `-`) reads stdin. */
export function readIfThere(path: string): Buffer | undefined {
  try {
    if (path === resolve('-')) return (standardInput ??= readFileSync(0))
    return readFileSync(path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return undefined
    throw code === 'EISDIR' ? new DirectoryError(path) : error
  }
}
