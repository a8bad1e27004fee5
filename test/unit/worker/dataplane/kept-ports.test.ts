import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hostListeners } from '../../../../src/worker/dataplane/ports/host-listeners.js'
import { KeptPorts } from '../../../../src/worker/dataplane/ports/kept-ports.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const ssh = { protocol: 'tcp', port: 22, at: [], isHostMode: false, to: { host: '', port: 22 } } as const
const line = (local: string, program = 'sshd') =>
  `tcp LISTEN 0 128 ${local} *:* users:(("${program}",pid=99999999,fd=3))\n`

async function aHost(sockets: string) {
  const env = new SimulatedEnv()
  const host = { sockets, file: '[]' }
  const boot = () =>
    new KeptPorts({
      env,
      listeners: () => hostListeners({ run: async () => host.sockets }),
      files: {
        read: () => host.file,
        write: async (_, text) => void (typeof text === 'string' && (host.file = text)),
        syncDirectory: async () => undefined,
        rename: async () => undefined,
      },
      path: 'kept',
    })
  const kept = boot()
  await kept.update([ssh])
  /** Returns whether the port is still kept after the host has had these sockets for a while. */
  const after = async (minutes: number, now: string) => {
    host.sockets = now
    for (let minute = 0; minute < minutes; minute++) {
      env.advance(60_000)
      await kept.update([ssh])
    }
    return kept.has(ssh, '0.0.0.0')
  }
  return { kept, boot, after }
}

test('a port is kept through each restart of its program, but not forever', async () => {
  const { after } = await aHost(line('*:22'))
  assert.deepEqual(
    [await after(4, ''), await after(9, line('*:22')), await after(4, ''), await after(2, '')],
    [true, true, true, false],
  )
})

test('a port is kept after a reboot, until its service is forced or removed', async () => {
  const kept = (await aHost(line('[::]:22'))).boot()
  assert.deepEqual([kept.has(ssh, '::'), kept.has({ ...ssh, forcedUpdates: 1 }, '::')], [true, false])
  await kept.update([])
  assert.equal(kept.has(ssh, '::'), false)
})

test("only the program's addresses are kept, and none of a container", async () => {
  const { kept } = await aHost(line('127.0.0.53%lo:22') + line('10.0.0.1:22', 'docker-proxy'))
  assert.deepEqual(
    ['0.0.0.0', '127.0.0.53', '10.0.0.1', '::'].filter((address) => kept.has(ssh, address)),
    ['0.0.0.0', '127.0.0.53'],
  )
})

test("a socket of skepd is not another program's while a new child still shares it", async () => {
  const users = `("node",pid=99999999,fd=20),("node",pid=${process.pid},fd=20)`
  const run = async () => `${line('*:22')}tcp LISTEN 0 511 *:2377 *:* users:(${users})\n`
  assert.deepEqual(
    (await hostListeners({ run })).map(({ port }) => port),
    [22],
  )
})

test('a damaged file keeps no port, and does not stop skepd', () => {
  for (const text of ['[["22/tcp",{"addr', '{}', '[["22/tcp",null]]']) {
    const unused = () => assert.fail()
    const files = { read: () => text, write: unused, syncDirectory: unused, rename: unused }
    const kept = new KeptPorts({ env: new SimulatedEnv(), listeners: unused, files, path: 'kept' })
    assert.equal(kept.has(ssh, '0.0.0.0'), false)
  }
})
