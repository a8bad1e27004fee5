import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { FolderError } from '../compose/load.js'

/** The standard input can be read only once. */
let standardInput: Buffer | undefined

/** The content of a file, or undefined if there is none. `-` in the current folder is the standard input. */
export function readIfThere(path: string): Buffer | undefined {
  try {
    if (path === resolve('-')) return (standardInput ??= readFileSync(0))
    return readFileSync(path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return undefined
    throw code === 'EISDIR' ? new FolderError(path) : error
  }
}
