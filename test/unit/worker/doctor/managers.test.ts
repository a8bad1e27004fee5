import assert from 'node:assert/strict'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { generateKey, privateKeyPem, publicKeyDer } from '../../../../src/ca/index.js'
import { managerLink } from '../../../../src/worker/doctor/measure/managers.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { signCertificate } from '../../../lib/fakes/certificates.js'
import { realEnv } from '../../../lib/cluster/real-env.js'

const env = systemEnv(silentLog)

test('the clock of a manager is measured even if its certificate is not valid', async () => {
  const key = generateKey(realEnv)
  const wish = {
    subject: { commonName: 'other' },
    publicKeyDer: publicKeyDer(key),
    nowMs: 1e12,
    expiryMs: 1000,
  }
  const cert = signCertificate(wish, { selfKey: key })
  const server = createServer({ cert, key: privateKeyPem(key) }, (_, response) => {
    const date = new Date(env.nowMs() + 3600_000).toUTCString()
    response.writeHead(404, { Date: date }).end()
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const link = await managerLink(env, 'm', { host: '127.0.0.1', port })
  const { aheadMs = 0, error, largestPacket } = link
  assert.deepEqual([error, largestPacket], [undefined, 1500])
  assert.ok(Math.abs(aheadMs - 3600_000) < 5000, String(aheadMs))
  server.close()
  server.closeAllConnections()
  const { error: refusal } = await managerLink(env, 'm', { host: '127.0.0.1', port })
  assert.equal(refusal, 'ECONNREFUSED')
})
