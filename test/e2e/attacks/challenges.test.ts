import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { challengePath } from '../../../src/model/services/sites.js'
import { maxChallengeClients } from '../../../src/features/https/worker/challenge-server.js'
import { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { eventually } from '../../lib/eventually.js'
import { fuzz } from '../../lib/fuzz/fuzz.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { httpProtocol } from '../../lib/fuzz/http.js'
import { streamAttacks } from '../../lib/fuzz/stream-attacks.js'
import { request } from '../../lib/clients/http-client.js'
import { needs } from '../../lib/needs.js'

test('the port for ACME challenges withstands any input', { skip: needs('schedstat') }, async (t) => {
  const { gaugeOf } = await installGauges(t)
  const program = fileURLToPath(new URL('../../lib/cluster/challenge-process.js', import.meta.url))
  const server = new DaemonProcess('challenges', process.execPath, [program])
  t.after(() => server.signal('SIGKILL'))
  const port = Number(await eventually('the port', () => /"port":(\d+)/.exec(server.log())?.[1]))
  const at = { host: '127.0.0.1', port }

  const samples = [
    { line: `GET ${challengePath}token` },
    { line: `POST ${challengePath}a`, body: {} },
    { line: 'GET /' },
  ]
  await fuzz(t, 'challenge port', {
    gauges: [await gaugeOf(server.pid)],
    log: () => server.log(),
    attacks: streamAttacks(() => ({ socket: connect(at) }), httpProtocol(samples), maxChallengeClients),
    async serves() {
      assert.equal((await request(at, 'GET', `${challengePath}a-B_1`)).text, 'a-B_1.thumbprint')
      for (const token of ['', '<script>', 'a/b', 'a?b', 'a'.repeat(257)])
        assert.equal((await request(at, 'GET', challengePath + token)).status, 404)
    },
  })
})
