import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DriftWatch } from '../../../../src/worker/dataplane/watch/drift-watch.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'

test('without notifications, each sweep compares the host, and the networks take turns', async () => {
  const env = new SimulatedEnv()
  const networks = Array.from({ length: 30 }, (_, at) => `network-${at}`)
  const compared: (readonly string[])[] = []
  let hostLooks = 0
  const repair = async (ids: readonly string[]) => {
    compared.push(ids)
    return []
  }
  const watch = new DriftWatch(env, { run: async () => '' }, undefined, {
    parts: () => ({
      repair,
      apply: async () => [],
      between: async () => undefined,
      noteRepairs: () => [],
      failures: new Map(),
      refused: [],
    }),
    partIds: () => [...networks, 'host'],
    refreshHost: async () => void hostLooks++,
    tend: async () => undefined,
  })
  watch.start()
  await env.advanceAsync(11_000)
  const [first, rest] = [networks.slice(0, 20), networks.slice(20)]
  assert.deepEqual(
    compared,
    [first, rest, first].map((ids) => [...ids, 'host']),
  )
  assert.equal(hostLooks, 3)
  watch.close()
  assert.equal(env.nextDueMs(), undefined)
})
