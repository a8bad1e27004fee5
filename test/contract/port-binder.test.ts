import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readlinkSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { PortBinder } from '../../src/worker/dataplane/ports/binder.js'
import { Ipv6Proxy } from '../../src/worker/dataplane/ports/ipv6-proxy.js'
import { realEnv } from '../lib/cluster/real-env.js'
import { SimulatedEnv } from '../lib/fakes/simulated-env.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'

const skip = needs('netns')
if (skip === false) enterOwnNetwork(import.meta.url)

function openSockets(): readonly number[] {
  const isSocket = (fd: string) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`).startsWith('socket:')
    } catch (error) {
      // The descriptor that was used to list the directory is already closed.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
      throw error
    }
  }
  return readdirSync('/proc/self/fd').filter(isSocket).map(Number)
}

test('a port moves to other addresses while a starting program still has its socket', { skip }, async () => {
  const env = new SimulatedEnv()
  const binder = new PortBinder({ env, proxy: { update: async () => [] } })
  const claim = { protocol: 'tcp', port: 8080, isHostMode: false, to: { host: '', port: 0 } } as const
  const others = openSockets()
  await binder.reserve([{ ...claim, at: [] }])
  const sockets = openSockets().filter((fd) => !others.includes(fd))
  const program = spawn('sleep', ['600'], { stdio: ['ignore', 'ignore', 'ignore', ...sockets] })
  let isDone = false
  const reserved = binder.reserve([{ ...claim, at: ['127.0.0.1'] }]).finally(() => (isDone = true))
  await eventually('the first attempt', () => isDone || env.nextDueMs() !== undefined)
  program.kill()
  await once(program, 'exit')
  await env.advanceAsync(100)
  const addresses = [...(await reserved).values()]
  binder.close()
  assert.deepEqual(addresses, [['127.0.0.1']])
})

test(
  'the IPv6 proxy of a former data root keeps its ports until that directory is deleted',
  { skip },
  async (t) => {
    const socket = {
      protocol: 'tcp',
      address: '::',
      port: 8081,
      to: { host: '127.0.0.1', port: 80 },
    } as const
    const newRoot = () => {
      const directory = mkdtempSync(join(tmpdir(), 'skep-proxy-'))
      const remove = () => rmSync(directory, { recursive: true, force: true })
      t.after(remove)
      return {
        remove,
        publish: async () => (await new Ipv6Proxy(realEnv, directory).update([socket])).join(),
      }
    }
    const [former, current] = [newRoot(), newRoot()]
    assert.equal(await former.publish(), '')
    assert.match(await current.publish(), /another program/)
    former.remove()
    await eventually('the port', async () => (await current.publish()) === '')
  },
)
