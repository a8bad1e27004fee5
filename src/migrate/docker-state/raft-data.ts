// Reads secrets, registry logins and the root CA's key from the Raft files of a Docker manager. The migration to Skep
// needs them, and Docker's API never returns them.

import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Files } from '../../env/io.js'
import {
  decodeMessage,
  unknownFormat,
  unseal,
  type StoredObjects,
  type StoredServiceSpec,
} from './records.js'

/** The data that Docker's managers store but its API never returns. It may still include deleted objects. */
export interface HiddenData {
  /** The value of each secret in base64, by ID. */
  readonly secrets: ReadonlyMap<string, string>
  /** Registry credentials (`X-Registry-Auth`) of the current and previous spec, by service ID. Empty if none. */
  readonly logins: ReadonlyMap<string, { readonly current: string; readonly previous: string }>
  /** The root CA's private key. Empty if the swarm uses an external CA that holds the key. */
  readonly rootKeyPem: string
  /** When the certificate of each removed node expires (Unix ms), by node ID. Undefined if Docker did not know. */
  readonly removedNodes: ReadonlyMap<string, number | undefined>
}

// etcd's numbers for a WAL record that holds a Raft entry, and for an entry that is not a membership change.
const entryRecord = 2
const normalEntry = 0

/**
 * Reads the Raft data in a Docker manager's swarm directory, even while dockerd runs. Also reads the entries after the
 * saved commit index, which may be uncommitted, because that index lags behind the real one.
 * @param keys the keys that encrypt the Raft data.
 * @throws {SwarmError} FailedPrecondition for an unknown format.
 * Behaviour: moby/swarmkit manager/state/raft/storage.
 */
export async function readHiddenData(
  files: Files,
  directory: string,
  keys: readonly Uint8Array[],
): Promise<HiddenData> {
  const listPaths = (name: string, suffix: string) => {
    const path = join(directory, 'raft', name)
    const names = files.list(path).filter((file) => file.endsWith(suffix))
    return names.sort().map((file) => join(path, file))
  }
  const newest = listPaths('snap-v3-encrypted', '.snap').at(-1)
  const { index, objects } =
    newest === undefined ? { index: 0, objects: [] } : readSnapshot(await buffer(files.stream(newest)), keys)
  const requests: (Uint8Array | undefined)[] = []
  for (const path of listPaths('wal-v3-encrypted', '.wal')) {
    for (const entry of readEntries(await buffer(files.stream(path)))) {
      const at = (entry.index ?? 0) - index - 1
      if (at > requests.length) throw unknownFormat(`the Raft log has a gap before entry ${entry.index}`)
      // As in Raft, an entry whose index was already read overwrites the old entry and discards all later ones.
      requests.length = Math.max(0, at)
      if (at >= 0) requests.push((entry.type ?? normalEntry) === normalEntry ? entry.data : undefined)
    }
  }
  const actions = requests.flatMap((sealed) => decodeMessage('Request', unseal(sealed, keys)).actions ?? [])
  return pickLatest([...objects, ...actions])
}

function readSnapshot(file: Buffer, keys: readonly Uint8Array[]) {
  const { data, metadata } = decodeMessage('SnapshotFile', file).snapshot ?? {}
  const { store } = decodeMessage('Snapshot', unseal(data, keys))
  const objects: readonly StoredObjects[] = [
    ...(store?.clusters ?? []).map((cluster) => ({ cluster })),
    ...(store?.secrets ?? []).map((secret) => ({ secret })),
    ...(store?.services ?? []).map((service) => ({ service })),
  ]
  return { index: metadata?.index ?? 0, objects }
}

/**
 * Yields the Raft entries in a WAL file. Each record has an 8-byte little-endian header with its length, and its
 * padding size in the last byte. The file is zero-filled after the last record.
 */
function* readEntries(file: Buffer) {
  for (let at = 0; at + 8 <= file.length;) {
    const start = at + 8
    const length = file.readUInt32LE(at)
    const padding = file.readUInt8(at + 7) & 7
    if (length === 0 || start + length > file.length) return
    const { type, data } = decodeMessage('WalRecord', file.subarray(start, start + length))
    if (type === entryRecord) yield decodeMessage('Entry', data)
    at = start + length + padding
  }
}

function pickLatest(versions: readonly StoredObjects[]): HiddenData {
  const cluster = versions.findLast((version) => version.cluster !== undefined)?.cluster
  if (cluster === undefined) throw unknownFormat('the Raft data has no cluster')
  const getLogin = (spec?: StoredServiceSpec) => spec?.task?.container?.pullOptions?.registryAuth ?? ''

  // A later version of an object overwrites an earlier one.
  const secrets = new Map<string, string>()
  const logins = new Map<string, { current: string; previous: string }>()
  for (const { secret, service } of versions) {
    if (secret !== undefined) secrets.set(secret.id, Buffer.from(secret.spec?.data ?? []).toString('base64'))
    if (service !== undefined)
      logins.set(service.id, { current: getLogin(service.spec), previous: getLogin(service.previousSpec) })
  }

  const removedNodes = new Map<string, number | undefined>()
  for (const [id, { expiry }] of Object.entries(cluster.removedNodes ?? {})) {
    removedNodes.set(id, expiry?.seconds === undefined ? undefined : expiry.seconds * 1000)
  }
  return { secrets, logins, rootKeyPem: cluster.rootCa?.key ?? '', removedNodes }
}
