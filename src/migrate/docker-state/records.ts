// Decodes and decrypts the records in the Raft files of Docker's swarm mode, for `raft-data.ts`.

import { secretbox } from '@noble/ciphers/salsa.js'
import protobuf from 'protobufjs'
import { errorText, wrongState, type SwarmError } from '../../model/errors.js'

/**
 * Protobuf definitions for the fields that Docker stores but its API does not return. The decoder skips other fields.
 * Source of the numbers: moby/swarmkit api/*.proto; etcd's walpb, snappb and raftpb.
 */
const { root } = protobuf.parse(`
  syntax = "proto3";

  message Sealed { uint32 algorithm = 1; bytes data = 2; bytes nonce = 3; }

  message WalRecord { uint32 type = 1; bytes data = 3; }
  message Entry { uint32 type = 1; uint64 index = 3; bytes data = 4; }
  message Request { repeated Objects actions = 2; }
  message Objects { Service service = 3; Cluster cluster = 6; Secret secret = 7; }

  message SnapshotFile { RaftSnapshot snapshot = 2; }
  message RaftSnapshot { bytes data = 1; SnapshotMetadata metadata = 2; }
  message SnapshotMetadata { uint64 index = 2; }
  message Snapshot { Store store = 3; }
  message Store { repeated Service services = 2; repeated Cluster clusters = 5; repeated Secret secrets = 6; }

  message Secret { string id = 1; SecretSpec spec = 3; }
  message SecretSpec { bytes data = 2; }

  message Service { string id = 1; ServiceSpec spec = 3; ServiceSpec previousSpec = 6; }
  message ServiceSpec { TaskSpec task = 2; }
  message TaskSpec { ContainerSpec container = 1; }
  message ContainerSpec { PullOptions pullOptions = 10; }
  message PullOptions { string registryAuth = 64; }

  message Cluster { RootCa rootCa = 4; map<string, RemovedNode> removedNodes = 8; }
  message RootCa { string key = 1; }
  message RemovedNode { Timestamp expiry = 1; }
  message Timestamp { int64 seconds = 1; }
`)

export interface StoredServiceSpec {
  readonly task?: { readonly container?: { readonly pullOptions?: { readonly registryAuth?: string } } }
}

/** A swarm object as Docker stores it in a Raft log entry or snapshot. The field that is set shows its type. */
export interface StoredObjects {
  readonly secret?: { readonly id: string; readonly spec?: { readonly data?: Uint8Array } }
  readonly service?: {
    readonly id: string
    readonly spec?: StoredServiceSpec
    readonly previousSpec?: StoredServiceSpec
  }
  readonly cluster?: {
    readonly rootCa?: { readonly key?: string }
    readonly removedNodes?: Readonly<Record<string, { readonly expiry?: { readonly seconds?: number } }>>
  }
}

type ListOf<K extends keyof StoredObjects> = readonly NonNullable<StoredObjects[K]>[]

/** The decoded form of each protobuf message. Protobuf omits zero values, so such fields are absent. */
interface Messages {
  readonly Sealed: { readonly algorithm?: number; readonly data?: Uint8Array; readonly nonce?: Uint8Array }
  readonly WalRecord: { readonly type?: number; readonly data?: Uint8Array }
  readonly Entry: { readonly type?: number; readonly index?: number; readonly data?: Uint8Array }
  readonly Request: { readonly actions?: readonly StoredObjects[] }
  readonly SnapshotFile: {
    readonly snapshot?: { readonly data?: Uint8Array; readonly metadata?: { readonly index?: number } }
  }
  readonly Snapshot: {
    readonly store?: {
      readonly services?: ListOf<'service'>
      readonly clusters?: ListOf<'cluster'>
      readonly secrets?: ListOf<'secret'>
    }
  }
}

const noBytes = new Uint8Array()
const algorithms = { none: 0, secretbox: 1, fernet: 2 } as const

/** Creates the error for a Docker state file whose format this version of Skep cannot read. */
export function unknownFormat(what: string, cause?: unknown): SwarmError {
  return wrongState(`Docker's swarm data has an unknown format: ${what}`, cause)
}

/** Decodes a protobuf message. @throws {SwarmError} FailedPrecondition if the bytes are not a valid `name`. */
export function decodeMessage<N extends keyof Messages>(name: N, bytes: Uint8Array = noBytes): Messages[N] {
  const type = root.lookupType(name)
  try {
    return type.toObject(type.decode(bytes), { longs: Number })
  } catch (error) {
    throw unknownFormat(`${name}: ${errorText(error)}`, error)
  }
}

/**
 * Decrypts a sealed record with the first key that fits.
 * @throws {SwarmError} FailedPrecondition if no key fits, or the algorithm is not NaCl's secretbox.
 */
export function unseal(bytes: Uint8Array | undefined, keys: readonly Uint8Array[]): Uint8Array {
  const { algorithm = algorithms.none, data = noBytes, nonce = noBytes } = decodeMessage('Sealed', bytes)
  if (algorithm === algorithms.none) return data
  if (algorithm !== algorithms.secretbox)
    throw unknownFormat(algorithm === algorithms.fernet ? 'the swarm uses FIPS' : `cipher ${algorithm}`)
  let failure: unknown
  for (const key of keys) {
    try {
      return secretbox(key, nonce).open(data)
    } catch (error) {
      failure = error
    }
  }
  throw unknownFormat("a record does not match this manager's keys", failure)
}
