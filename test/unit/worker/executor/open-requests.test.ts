import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../../src/env/env.js'
import { second } from '../../../../src/model/text/duration.js'
import {
  stopAfterRequests,
  type ProxyConnections,
} from '../../../../src/worker/executor/dockerd/open-requests.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { task } from './builders.js'

interface Client {
  readonly isStream?: true
  readonly endsAtMs?: number
  readonly ageMs?: number
}

/** Stops a task with a grace period of a minute. @returns the second of its signal, and the clients that were reset. */
async function stopWith(clients: readonly Client[], { isServed = false } = {}) {
  const env = new SimulatedEnv()
  const { signal } = new AbortController()
  const beganMs = env.monotonicMs()
  const nowMs = () => env.monotonicMs() - beganMs
  const result = { signalAtS: NaN, reset: [] as number[] }
  const connections: ProxyConnections = {
    list: () =>
      clients.flatMap(({ endsAtMs = Infinity, ageMs = 0 }, peerPort) =>
        nowMs() < endsAtMs
          ? { port: 80, peerAddress: '', peerPort, peerSilentMs: ageMs + nowMs(), message: Buffer.of() }
          : [],
      ),
    streamsAmong: (open) =>
      Promise.resolve(new Set(open.filter(({ peerPort }) => clients[peerPort]?.isStream))),
    reset: (open) => void result.reset.push(...Array.from(open, ({ peerPort }) => peerPort)),
  }
  const stop = () => {
    result.signalAtS = Math.round(nowMs() / 1000)
    return sleep(env, 1000, signal)
  }
  const site = { task: task({ StopGracePeriod: 60 * second }), connections, isServed: () => isServed, stop }
  await Promise.all([stopAfterRequests(env, site, signal), runFor(env, 120_000)])
  return result
}

test("a site's last task waits for its requests, but resets its streams", async () => {
  assert.deepEqual(await stopWith([{ isStream: true }]), { signalAtS: 0, reset: [0] })
  assert.deepEqual(await stopWith([{ endsAtMs: 15_000 }, { isStream: true }]), { signalAtS: 15, reset: [1] })
})

test('it leaves a very long request to the server', async () => {
  assert.deepEqual(await stopWith([{}]), { signalAtS: 20, reset: [] })
  assert.deepEqual(await stopWith([{ ageMs: 3600_000 }]), { signalAtS: 0, reset: [] })
})

test('while another task serves, a stream gets the whole grace period', async () => {
  assert.deepEqual(await stopWith([{ isStream: true }], { isServed: true }), { signalAtS: 60, reset: [] })
})
