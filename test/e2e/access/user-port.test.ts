import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRootCa } from '../../../src/ca/index.js'
import { UserPort } from '../../../src/daemon/user-port.js'
import { eventually } from '../../lib/eventually.js'
import { realEnv } from '../../lib/cluster/real-env.js'
import { callAs } from '../../lib/cluster/users.js'

const dayMs = 86_400_000

test('the port for users renews its certificate, also after the clock was set back', async (t) => {
  let offsetMs = -40 * dayMs
  const env = { ...realEnv, nowMs: () => Date.now() + offsetMs }
  const ca = createRootCa(env, { commonName: 'skep-access-ca' })
  const settings = { host: '127.0.0.76', port: 2376, names: ['localhost'], ca }
  const port = new UserPort(env, (socket) => socket.destroy())
  t.after(() => port.close())
  /** Updates the port `days` from now. Returns what a client finds today. */
  const outcomeAfterUpdate = (days: number) => {
    offsetMs = days * dayMs
    port.update(settings)
    return eventually('the port', () =>
      callAs({ ca: ca.certPem }, { host: settings.host, port: settings.port })('GET', '/_ping').then(
        ({ status }) => status,
        ({ code }: NodeJS.ErrnoException) => code !== 'ECONNREFUSED' && code,
      ),
    )
  }

  assert.equal(await outcomeAfterUpdate(-40), 'CERT_HAS_EXPIRED')
  assert.equal(await outcomeAfterUpdate(-35), 'CERT_HAS_EXPIRED')
  assert.equal(await outcomeAfterUpdate(-24), 401)
  assert.equal(await outcomeAfterUpdate(100), 'CERT_NOT_YET_VALID')
  assert.equal(await outcomeAfterUpdate(0), 401)
})
