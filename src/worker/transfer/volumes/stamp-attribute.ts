import { systemFiles } from '../../../env/system-files.js'
import type { DataFacts } from '../../../model/data-check.js'
import { lastTimeMs } from '../../../model/time.js'
import { loadLibc } from '../../dataplane/netlink/libc.js'

/**
 * Keeps a stamp in an extended attribute of a folder. It is part of the data, so snapshots, `cp -a` and volume moves take
 * it along. It adds no file, which would stop PostgreSQL's `initdb`. Containers can neither see nor change a `trusted`
 * attribute, because that needs CAP_SYS_ADMIN.
 */

type FolderStamp = NonNullable<DataFacts['stamp']>

const name = 'trusted.skep.stamp'
const maxBytes = 64

async function bindCalls() {
  const { bindAsync } = await loadLibc()
  return {
    get: bindAsync('long', 'getxattr', 'const char *, const char *, void *, size_t'),
    set: bindAsync('int', 'setxattr', 'const char *, const char *, void *, size_t, int'),
  }
}

let calls: ReturnType<typeof bindCalls> | undefined

/** Returns undefined if the folder has no stamp, or if the host has no such attributes. */
export async function readStamp(folder: string): Promise<FolderStamp | undefined> {
  if (process.platform !== 'linux') return undefined
  const value = Buffer.alloc(maxBytes)
  const length = await (await (calls ??= bindCalls())).get(folder, name, value, maxBytes)
  const [, id, atMs] = /^([0-9a-z]+) (\d+)$/.exec(value.toString('latin1', 0, Math.max(0, length))) ?? []
  return id === undefined ? undefined : { id, atMs: Math.min(Number(atMs), lastTimeMs) }
}

/** Resolves when the stamp is on disk. @throws {Error} without root, or if the file system refuses the attribute. */
export async function writeStamp(folder: string, { id, atMs }: FolderStamp): Promise<void> {
  const value = Buffer.from(`${id} ${atMs}`)
  const isSet =
    process.platform === 'linux' &&
    (await (await (calls ??= bindCalls())).set(folder, name, value, value.length, 0)) === 0
  if (!isSet) throw new Error(`cannot set the attribute ${name}`)
  await systemFiles.syncFolder(folder)
}
