// Reads a node's certificate, keys and addresses from Docker's swarm directory (`/var/lib/docker/swarm`), so that the
// node keeps its identity when it migrates to Skep.

import { createPrivateKey, type KeyObject } from 'node:crypto'
import { join } from 'node:path'
import Type, { type Static } from 'typebox'
import type { NodeCredentials } from '../../ca/index.js'
import { parsePem } from '../../ca/pem.js'
import type { Files } from '../../env/io.js'
import { SwarmError } from '../../model/errors.js'
import { Shape } from '../../model/validation/shape.js'
import { readJsonFile } from '../json-file.js'
import { unknownFormat, unseal } from './records.js'

export interface DockerKeys {
  readonly credentials: NodeCredentials
  /** The keys that encrypt the Raft data. A manager has one, or two during a key rotation. A worker has none. */
  readonly dataKeys: readonly Uint8Array[]
  /** Set if the key file is encrypted. */
  readonly unlockKey: Buffer | undefined
}

const AddressesSchema = Type.Object({
  LocalAddr: Type.String(),
  ListenAddr: Type.String(),
  AdvertiseAddr: Type.String(),
  DataPathAddr: Type.Optional(Type.String()),
})
export type DockerAddresses = Static<typeof AddressesSchema>
const addressesShape = new Shape(AddressesSchema)

/** Reads the addresses that Docker saved at `docker swarm init` or `join`. Undefined if the node is in no swarm. */
export const readDockerAddresses = (files: Files, directory: string): DockerAddresses | undefined =>
  readJsonFile(files, join(directory, 'docker-state.json'), addressesShape)

/**
 * Reads a node's certificate and keys from Docker's swarm directory.
 * @returns undefined if the directory has none; `locked` if the key file is encrypted and `unlockKey` is undefined.
 * @throws {SwarmError} Unauthenticated for a wrong unlock key; FailedPrecondition for an unknown format.
 * Behaviour: moby/swarmkit ca/keyreadwriter.go, manager/deks.go.
 */
export function readDockerKeys(
  files: Files,
  directory: string,
  unlockKey: Buffer | undefined,
): DockerKeys | 'locked' | undefined {
  const read = (name: string) => files.read(join(directory, 'certificates', name))
  const keyText = read('swarm-node.key')
  const certificatePem = read('swarm-node.crt')
  const rootPem = read('swarm-root-ca.crt')
  if (keyText === undefined || certificatePem === undefined || rootPem === undefined) return undefined
  const block = parsePem(keyText).find(({ label }) => /^(ENCRYPTED )?PRIVATE KEY$/.test(label))
  if (block === undefined) throw unknownFormat('swarm-node.key has no key in PKCS#8')
  const isEncrypted = block.label.startsWith('ENCRYPTED')
  if (isEncrypted && unlockKey === undefined) return 'locked'
  const usedKey = isEncrypted ? unlockKey : undefined
  const key = privateKey(block.der, usedKey)

  // Docker keeps the keys of the Raft data in the PEM headers, encrypted with the unlock key if there is one.
  const dataKeys: Uint8Array[] = []
  for (const header of ['raft-dek', 'raft-dek-pending']) {
    const text = block.headers.get(header)
    if (text === undefined) continue
    dataKeys.push(unseal(Buffer.from(text, 'base64'), usedKey === undefined ? [] : [usedKey]))
  }
  return { credentials: { key, certificatePem, rootPem }, dataKeys, unlockKey: usedKey }
}

function privateKey(key: Buffer, passphrase: Buffer | undefined): KeyObject {
  try {
    return createPrivateKey({ key, format: 'der', type: 'pkcs8', ...(passphrase && { passphrase }) })
  } catch (cause) {
    if (passphrase === undefined) throw unknownFormat('swarm-node.key is damaged', cause)
    const text = "wrong unlock key: use the last one that Docker's own swarm had"
    throw new SwarmError('Unauthenticated', text, { cause })
  }
}
