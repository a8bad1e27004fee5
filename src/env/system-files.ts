import { existsSync, mkdirSync, readdirSync, readFileSync, statfsSync, statSync } from 'node:fs'
import { open, rename, rm, writeFile } from 'node:fs/promises'
import { tryOr } from './expected-errors.js'
import type { Files } from './io.js'

const batchBytes = 256 * 1024

export const systemFiles: Files = {
  read: (path) => tryOr(undefined, () => readFileSync(path, 'utf8'), 'ENOENT'),
  async *stream(path, start = 0, reused) {
    const file = await open(path)
    try {
      for (let position = start; ;) {
        const { buffer, bytesRead } = await file.read(reused ?? Buffer.allocUnsafe(batchBytes), { position })
        if (bytesRead === 0) return
        position += bytesRead
        yield buffer.subarray(0, bytesRead)
      }
    } finally {
      await file.close()
    }
  },
  size: (path) => statSync(path, { throwIfNoEntry: false })?.size,
  list: (path) => (existsSync(path) ? readdirSync(path) : []),
  makeDirectory: (path) => void mkdirSync(path, { recursive: true, mode: 0o700 }),
  async write(path, content, mode) {
    const file = await open(path, 'w', mode)
    try {
      // `open` applies `mode` only when it creates the file, and the file may already exist.
      await file.chmod(mode)
      await writeFile(file, typeof content === 'string' ? content : inBatches(content))
      await file.sync()
    } finally {
      await file.close()
    }
  },
  rename,
  remove: (path) => rm(path, { recursive: true, force: true }),
  async syncDirectory(path) {
    // Windows cannot flush a directory.
    if (process.platform === 'win32') return
    const directory = await open(path, 'r')
    try {
      await directory.sync()
    } finally {
      await directory.close()
    }
  },
  space(path) {
    const { bavail, blocks, bsize, ffree, files } = statfsSync(path)
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, freeInodes: ffree, totalInodes: files }
  },
}

/**
 * Merges small chunks, to save system calls. Each batch is valid only until the next one, because they share a buffer.
 * With a new buffer for each batch, V8 would collect the whole heap every few megabytes.
 */
async function* inBatches(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const batch = Buffer.allocUnsafe(batchBytes)
  let size = 0
  for await (const chunk of chunks) {
    if (size + chunk.length > batchBytes) {
      yield batch.subarray(0, size)
      size = 0
    }
    if (chunk.length >= batchBytes) yield chunk
    else {
      batch.set(chunk, size)
      size += chunk.length
    }
  }
  yield batch.subarray(0, size)
}
