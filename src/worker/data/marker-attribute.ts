// Reads and writes data markers. A marker is an ID and a time that a node puts on a task's data directory. Before a
// task starts, the marker shows whether the directory was replaced, or restored from an old snapshot.
import { systemFiles } from '../../env/system-files.js'
import type { DataFacts } from '../../model/volumes/data-check.js'
import { oldMarkerAttribute, upgradeMarkerText } from '../../model/old-formats/volumes.js'
import { lastTimeMs } from '../../model/text/time.js'
import { cFunctionInPool } from '../../env/libc.js'

/**
 * A marker as it is stored, in an extended attribute of the directory. Snapshots, `cp -a` and volume moves copy the
 * attribute with the data. A marker file would not work, because PostgreSQL's `initdb` refuses a directory that is not
 * empty. Containers can neither see nor change a `trusted` attribute, because that needs CAP_SYS_ADMIN.
 */

export type StoredMarker = NonNullable<DataFacts['marker']>

const name = 'trusted.skep.marker'
const maxBytes = 256

const format = /^([0-9a-z]+) (\d+)(?: node=(\w+))?(?: old=(\d+))?$/

const getxattr = cFunctionInPool('long', 'getxattr', 'const char *, const char *, void *, size_t')
const setxattr = cFunctionInPool('int', 'setxattr', 'const char *, const char *, void *, size_t, int')

async function readAttribute(directory: string, attribute: string): Promise<string> {
  const value = Buffer.alloc(maxBytes)
  const length = await getxattr(directory, attribute, value, maxBytes)
  return value.toString('latin1', 0, Math.max(0, length))
}

/** Returns undefined if the directory has no marker, or if the host has no such attributes. */
export async function readMarker(directory: string): Promise<StoredMarker | undefined> {
  if (process.platform !== 'linux') return undefined
  const text =
    (await readAttribute(directory, name)) ||
    upgradeMarkerText(await readAttribute(directory, oldMarkerAttribute))
  const [, id, atMs, nodeId, oldSinceMs] = format.exec(text) ?? []
  if (id === undefined) return undefined
  const time = (digits = '') => Math.min(Number(digits), lastTimeMs)
  return {
    id,
    atMs: time(atMs),
    ...(nodeId && { nodeId }),
    ...(oldSinceMs && { oldSinceMs: time(oldSinceMs) }),
  }
}

/** Resolves when the marker is on disk. @throws {Error} without root, or if the file system refuses the attribute. */
export async function writeMarker(
  directory: string,
  { id, atMs, nodeId, oldSinceMs }: StoredMarker,
): Promise<void> {
  const old = oldSinceMs === undefined ? '' : ` old=${Math.floor(oldSinceMs)}`
  const value = Buffer.from(`${id} ${atMs}${nodeId === undefined ? '' : ` node=${nodeId}`}${old}`)
  const isSet =
    process.platform === 'linux' && (await setxattr(directory, name, value, value.length, 0)) === 0
  if (!isSet) throw new Error(`cannot set the attribute ${name}`)
  await systemFiles.syncDirectory(directory)
}
