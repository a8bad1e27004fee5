import { basename, dirname } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import type { Files } from '../../env/io.js'

const sizeBytes = 2 ** 20

/** Returns a small file system in memory, so that a simulated node writes neither keys nor images to the disk. */
export function memoryFiles(): Files {
  const files = new Map<string, Buffer>()
  const readContent = (path: string) => {
    const content = files.get(path)
    if (content === undefined) throw new Error(`${path} does not exist`)
    return content
  }
  return {
    read: (path) => files.get(path)?.toString(),
    stream: (path, start) => Readable.from([readContent(path).subarray(start)]),
    size: (path) => files.get(path)?.length,
    list: (path) => [...files.keys()].flatMap((file) => (dirname(file) === path ? basename(file) : [])),
    makeDirectory: () => undefined,
    async write(path, content) {
      files.set(path, typeof content === 'string' ? Buffer.from(content) : await buffer(content))
    },
    rename(from, to) {
      files.set(to, readContent(from)).delete(from)
      return Promise.resolve()
    },
    remove: (path) => Promise.resolve(void files.delete(path)),
    syncDirectory: () => Promise.resolve(),
    space: () => ({ freeBytes: sizeBytes, totalBytes: sizeBytes, freeInodes: 0, totalInodes: 0 }),
  }
}
