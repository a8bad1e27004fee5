import { createInterface } from 'node:readline'
import { errorText, isTransient } from '../../../model/errors.js'
import { writeFully } from './format.js'
import { temporaryFailure } from './limits.js'
import { setNoSymfollow } from './mounts.js'
import { pack } from './pack.js'
import { surveyTree } from './survey.js'
import { unpack } from './unpack.js'
import { measure } from './walk.js'

// The child process that works on the files of tasks for skepd. It is run with `pack DIR`, `unpack DIR`, `measure`,
// `survey DIR KIND` or `nosymfollow PID DIR...` (see `process.ts`). Archives use file descriptors 0 and 1 directly,
// because touching `process.stdin` or `process.stdout` would make them non-blocking.

const stdin = 0
const stdout = 1
const [command, operand = '', ...more] = process.argv.slice(2)
const toBytes = (path: string): string => Buffer.from(path).toString('latin1')
const root = toBytes(operand)

/** Prints an empty line once it is ready, and then a line for each path (see `sizes.ts`). */
async function printSizes(): Promise<void> {
  writeFully(stdout, Buffer.from('\n'))
  for await (const line of createInterface(process.stdin)) {
    let size = ''
    try {
      size = JSON.stringify(measure(toBytes(JSON.parse(line) as string)))
    } catch {
      // The path could not be measured. Print an empty line, which skepd reads as "size unknown".
    }
    writeFully(stdout, Buffer.from(`${size}\n`))
  }
}

try {
  if (command === 'pack') pack(root, stdout)
  else if (command === 'unpack') unpack(stdin, root)
  else if (command === 'survey')
    writeFully(stdout, Buffer.from(JSON.stringify(surveyTree(root, more[0] === 'contents'))))
  else if (command === 'nosymfollow') setNoSymfollow(operand, more)
  else await printSizes()
} catch (error) {
  console.error(errorText(error))
  process.exitCode = isTransient(error) ? temporaryFailure : 1
}
