import { createHash, type Hash } from 'node:crypto'
import Type, { type Static } from 'typebox'
import Value from 'typebox/value'
import { readAll } from '../../client/connection.js'
import { formatProblem } from '../../model/cluster/data-format.js'
import { SwarmError, errorText } from '../../model/errors.js'
import { tapChunks } from '../../env/chunks.js'
import { readTar, writeTar, type TarFile } from '../../env/tar.js'
import { tryParseJson } from '../../model/text/json.js'

/**
 * A backup is a tar archive of a manager's `DATA_ROOT/swarm`. It starts with a manifest, and ends with the SHA-256 of
 * each file. An archive without these checksums is incomplete.
 */

const ManifestSchema = Type.Object({
  format: Type.Literal('skep-backup'),
  /** The `epoch` of the skepd that wrote the backup: the version of its data format. */
  version: Type.Integer(),
  /** The highest cluster version that the writer supported. */
  clusterVersion: Type.Optional(Type.Integer()),
  /** The time of the backup, in RFC 3339 format. */
  createdAt: Type.String(),
  clusterId: Type.String(),
  nodeId: Type.String(),
  hostname: Type.String(),
  /** The key that decrypts the backup: the swarm's autolock key, or a key created for this backup. */
  lockedBy: Type.Union([Type.Literal('unlockKey'), Type.Literal('backupKey')]),
})

export type BackupManifest = Readonly<Static<typeof ManifestSchema>>

const manifestName = 'backup.json'
const sumsName = 'SHA256SUMS'
/** Size limit for the manifest and the checksum file, which are read into memory. */
const maxSmallBytes = 1024 * 1024

/** Yields the backup as a tar archive, in chunks. The names of the files are relative to `swarm/`. */
export function writeBackup(
  manifest: BackupManifest,
  files: readonly TarFile[],
  nowMs: number,
): AsyncGenerator<Buffer> {
  const content = Buffer.from(`${JSON.stringify(manifest, undefined, 2)}\n`)
  return writeTar(appendChecksums([{ name: manifestName, content }, ...files]), nowMs)
}

/** Adds the file of checksums. The caller must read each file before it takes the next. */
function* appendChecksums(files: readonly TarFile[]): Generator<TarFile> {
  const sums: string[] = []
  for (const { name, content } of files) {
    const hash = createHash('sha256')
    if (Buffer.isBuffer(content)) {
      hash.update(content)
      yield { name, content }
    } else {
      const pieces = tapChunks(content.pieces, (piece) => hash.update(piece))
      yield { name, content: { ...content, pieces } }
    }
    sums.push(`${hash.digest('hex')}  ${name}\n`)
  }
  yield { name: sumsName, content: Buffer.from(sums.join('')) }
}

/** Handles one file of a backup. It must read the content to the end. */
type TakeFile = (name: string, content: AsyncIterable<Buffer>) => Promise<void>

/**
 * Reads a backup and passes its files to `take`, one at a time. The caller must validate the file names.
 * @param onManifest called with the manifest before the first file.
 * @throws {SwarmError} InvalidArgument if the archive is not a backup or is incomplete; the errors of `onManifest` and
 * `take`.
 */
export async function readBackup(
  archive: AsyncIterable<Uint8Array>,
  onManifest: (manifest: BackupManifest) => void,
  take: TakeFile,
): Promise<BackupManifest> {
  let manifest: BackupManifest | undefined
  const sums = new Map<string, string>()
  const entries = readTar(archive)
  for (;;) {
    const next = await reportAsDamaged(entries.next())
    if (next.done === true) break
    const { name, sizeBytes, content } = next.value
    if (name === sumsName) {
      checkSums(sums, (await readSmall(name, sizeBytes, content)).toString())
      if (manifest !== undefined) return manifest
      break
    }
    const hash = createHash('sha256')
    if (manifest === undefined) {
      if (name !== manifestName) break
      const bytes = await readSmall(name, sizeBytes, content)
      hash.update(bytes)
      manifest = parseManifest(bytes)
      onManifest(manifest)
    } else {
      await take(name, hashWhileReading(content, hash))
    }
    sums.set(name, hash.digest('hex'))
  }
  throw createInvalidError(
    manifest === undefined ? 'it is none' : `its ${sumsName} is missing: it is not whole`,
  )
}

/** Awaits `step`. If it fails, throws an error saying that the backup is damaged. */
async function reportAsDamaged<T>(step: Promise<T>): Promise<T> {
  try {
    return await step
  } catch (error) {
    throw createInvalidError(errorText(error), error)
  }
}

async function* hashWhileReading(content: AsyncIterable<Buffer>, hash: Hash): AsyncGenerator<Buffer> {
  const pieces = content[Symbol.asyncIterator]()
  for (;;) {
    const { done, value } = await reportAsDamaged(pieces.next())
    if (done === true) return
    hash.update(value)
    yield value
  }
}

async function readSmall(name: string, sizeBytes: number, content: AsyncIterable<Buffer>): Promise<Buffer> {
  if (sizeBytes > maxSmallBytes) throw createInvalidError(`its ${name} is too long`)
  return readAll(hashWhileReading(content, createHash('sha256')))
}

function parseManifest(bytes: Buffer): BackupManifest {
  const manifest = tryParseJson(bytes)
  if (manifest === undefined) throw createInvalidError(`its ${manifestName} is no JSON`)
  if (!Value.Check(ManifestSchema, manifest))
    throw createInvalidError(`its ${manifestName} is none that this version reads`)
  const problem = formatProblem(manifest.version, manifest.clusterVersion)
  if (problem !== undefined) throw createInvalidError(problem)
  return manifest
}

function checkSums(actual: ReadonlyMap<string, string>, text: string): void {
  const expected = new Map<string, string>()
  for (const line of text.split('\n')) {
    // As `sha256sum` writes it: 64 digits, two spaces, and the name.
    if (line !== '') expected.set(line.slice(66), line.slice(0, 64))
  }
  for (const name of new Set([...actual.keys(), ...expected.keys()])) {
    if (actual.get(name) !== expected.get(name)) throw createInvalidError(`its ${name} is damaged`)
  }
}

function createInvalidError(reason: string, cause?: unknown): SwarmError {
  return new SwarmError('InvalidArgument', `this backup cannot be used: ${reason}`, { cause })
}
