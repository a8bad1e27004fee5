// Reads the files that users name. Such a file may be a pipe or a device, whose size is unknown until it ends.
import { closeSync, openSync, readSync } from 'node:fs'
import { formatLimit, limits } from '../model/limits.js'
import { decodeText } from '../model/text/decode.js'

/** Reads a text file. @throws {Error} if it cannot be read, is too large, or is not UTF-8. */
export function readTextFile(path: string): string {
  return decodeText(readUserFile(path), path)
}

/** @throws {Error} if the file cannot be read, or is too large. */
export function readUserFile(path: string): Buffer {
  const fd = openSync(path, 'r')
  try {
    return readToEnd(fd, path)
  } finally {
    closeSync(fd)
  }
}

/** Reads an open file, such as standard input. @throws like `readUserFile`. */
export function readToEnd(fd: number, name: string): Buffer {
  const buffer = Buffer.allocUnsafe(limits.fileBytes.max + 1)
  for (let length = 0; length < buffer.length;) {
    const count = readSync(fd, buffer, length, buffer.length - length, null)
    if (count === 0) return Buffer.from(buffer.subarray(0, length))
    length += count
  }
  throw new Error(`${name} is larger than the limit of ${formatLimit(limits.fileBytes)} for a file`)
}
