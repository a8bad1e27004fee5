import assert from 'node:assert/strict'
import { createPublicKey, sign, type KeyObject } from 'node:crypto'
import { cpSync, mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { AcmeClient } from '../../../src/features/https/manager/acme.js'
import { createHostCsr } from '../../../src/ca/csr.js'
import { generateKey, parseKeyFile, parsePrivateKey } from '../../../src/ca/index.js'
import type { Web } from '../../../src/env/web.js'
import { createDataSealer } from '../../../src/node/raft-store/data-key-rotation.js'
import { loadObjects } from '../../../src/store/persistence.js'
import { eventually } from '../eventually.js'
import { realEnv } from '../cluster/real-env.js'
import { removeDirectory } from '../hosts/remove-directory.js'

/** Copies a manager's files, and reads the key of the ACME account from the copy. */
export function stealAccountKey(dataRoot: string): Promise<string> {
  return eventually('the key to be on disk', async () => {
    const copy = mkdtempSync(join(tmpdir(), 'skep-stolen-'))
    try {
      cpSync(join(dataRoot, 'swarm/raft'), copy, { recursive: true })
      const keys = parseKeyFile(
        readFileSync(join(dataRoot, 'swarm/certificates/swarm-node.key'), 'utf8'),
        undefined,
      )
      assert.ok('key' in keys && keys.dataKey)
      const db = await realEnv.openDatabase(join(copy, 'manager.db'), [])
      const stored = await loadObjects(db, createDataSealer(keys.dataKey, undefined))
      await db.close()
      return stored.objects.flatMap(({ object }) =>
        'acmeKeyPem' in object ? (object.acmeKeyPem ?? []) : [],
      )[0]
    } finally {
      removeDirectory(copy)
    }
  })
}

/**
 * Orders a certificate with a stolen account key. The swarm's own proxies answer the challenge.
 * @returns a function that finishes the order, and resolves with the certificate.
 */
export async function orderAsThief(web: Web, directory: string, keyPem: string, host: string) {
  let isPaused = true
  const pause = new Error('the order is ready')
  const request: Web['request'] = (sent, signal) =>
    isPaused && sent.url.includes('/finalize') ? Promise.reject(pause) : web.request(sent, signal)
  const signal = new AbortController().signal
  const acme = new AcmeClient({ env: realEnv, web: { ...web, request }, directory, keyPem, signal })
  await acme.logIn(undefined)
  const url = await acme.order(host)
  const finish = () => acme.complete(url, createHostCsr(generateKey(realEnv), host))
  await assert.rejects(finish(), pause)
  isPaused = false
  return finish
}

/** Gives the account of a stolen key another key, which only the thief has. Source: RFC 8555, section 7.3.5. */
export async function takeOverAccount(web: Web, directory: string, keyPem: string): Promise<void> {
  const { signal } = new AbortController()
  const send = (method: string, url: string, body?: string) =>
    web.request(
      { method, url, headers: { 'Content-Type': 'application/jose+json' }, ...(body && { body }) },
      signal,
    )
  const jwkOf = (key: KeyObject) => createPublicKey(key).export({ format: 'jwk' })
  const signed = (key: KeyObject, head: object, content: object) => {
    const [header, payload] = [{ alg: 'ES256', ...head }, content].map((part) =>
      Buffer.from(JSON.stringify(part)).toString('base64url'),
    )
    const signature = sign('sha256', Buffer.from(`${header}.${payload}`), { key, dsaEncoding: 'ieee-p1363' })
    return { protected: header, payload, signature: signature.toString('base64url') }
  }
  const [stolen, own] = [parsePrivateKey(keyPem), generateKey(realEnv)]
  const account = await new AcmeClient({ env: realEnv, web, directory, keyPem, signal }).logIn(undefined)
  const { keyChange: url = '', newNonce = '' } = JSON.parse((await send('GET', directory)).body) as Record<
    string,
    string
  >
  const change = signed(own, { jwk: jwkOf(own), url }, { account, oldKey: jwkOf(stolen) })
  // Pebble refuses some good nonces.
  await eventually('the key change', async () => {
    const nonce = (await send('HEAD', newNonce)).headers['replay-nonce']
    return (
      (await send('POST', url, JSON.stringify(signed(stolen, { kid: account, nonce, url }, change))))
        .status === 200
    )
  })
}
