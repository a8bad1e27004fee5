import {
  createReadStream,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statfsSync,
  statSync,
} from 'node:fs'
import { open, rename, rm, writeFile } from 'node:fs/promises'
import type { Files } from './io.js'

export const systemFiles: Files = {
  read(path) {
    try {
      return readFileSync(path, 'utf8')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw error
    }
  },
  stream: (path, start = 0) => createReadStream(path, { start, highWaterMark: 256 * 1024 }),
  size: (path) => statSync(path, { throwIfNoEntry: false })?.size,
  list: (path) => (existsSync(path) ? readdirSync(path) : []),
  makeFolder: (path) => void mkdirSync(path, { recursive: true, mode: 0o700 }),
  async write(path, content, mode) {
    const file = await open(path, 'w', mode)
    try {
      // `open` applies `mode` only when it creates the file, and the file may already exist.
      await file.chmod(mode)
      await writeFile(file, content)
      await file.sync()
    } finally {
      await file.close()
    }
  },
  rename,
  remove: (path) => rm(path, { recursive: true, force: true }),
  async syncFolder(path) {
    const folder = await open(path, 'r')
    try {
      await folder.sync()
    } finally {
      await folder.close()
    }
  },
  space(path) {
    const { bavail, blocks, bsize, ffree, files } = statfsSync(path)
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, freeInodes: ffree, totalInodes: files }
  },
}
