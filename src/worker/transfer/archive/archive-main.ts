import { readFileSync } from 'node:fs'
import { errorText, isTransient } from '../../../model/errors.js'
import { writeFully } from './format.js'
import { temporaryFailure } from './limits.js'
import { setNoSymfollow } from './mounts.js'
import { pack } from './pack.js'
import { unpack } from './unpack.js'
import { measure } from './walk.js'

// The child process that works on the files of tasks for skepd. It is run with `pack DIR`, `unpack DIR`, `measure` or
// `nosymfollow PID DIR...` (see `process.ts`). It uses file descriptors 0 and 1 directly, because touching
// `process.stdin` or `process.stdout` would make them non-blocking.

const stdin = 0
const stdout = 1
const [command, operand = '', ...more] = process.argv.slice(2)
const root = Buffer.from(operand).toString('latin1')

function printSizes(): void {
  for (const path of readFileSync(stdin, 'latin1').split('\0')) {
    let size = ''
    try {
      size = JSON.stringify(measure(path))
    } catch {
      // The path could not be measured. Print an empty line, which skepd reads as "size unknown".
    }
    writeFully(stdout, Buffer.from(`${size}\n`))
  }
}

try {
  if (command === 'pack') pack(root, stdout)
  else if (command === 'unpack') unpack(stdin, root)
  else if (command === 'nosymfollow') setNoSymfollow(operand, more)
  else printSizes()
} catch (error) {
  console.error(errorText(error))
  process.exitCode = isTransient(error) ? temporaryFailure : 1
}
