import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectionPair } from '../../../src/env/connection-pair.js'
import { errorText, SwarmError } from '../../../src/model/errors.js'
import { CallClient, megabytes, untrustedPeer, type Call } from '../../../src/wire/rpc/index.js'
import { allCalls } from '../../lib/fakes/calls.js'
import { badReplies } from '../../lib/fuzz/bad-replies.js'
import type { Random } from '../../lib/fuzz/mutations.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { seededRandom, SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { seeds } from '../../sim/seeds.js'

const calls = await allCalls()

test('each call has its own name and finite limits, and the replies of nodes are small', () => {
  assert.equal(new Set(calls.map(({ name }) => name)).size, calls.length)
  for (const { name, limits, servedBy, callers } of calls) {
    assert.ok(
      Object.values(limits).every((limit) => Number.isFinite(limit) && limit > 0),
      name,
    )
    if (servedBy === 'node') assert.ok(limits.replyBytes <= 4 * megabytes, name)
    if (callers === 'anyone') assert.ok(limits.requestBytes <= 16 * 1024, name)
    else if (callers.some((role) => role !== 'manager')) assert.ok(limits.requestBytes <= 256 * 1024, name)
  }
})

/** Makes a call that gets a bad reply, and reads up to 100 chunks of its stream. Checks that it ends cleanly and in time. */
async function withstand(call: Call, manner: string, random: Random): Promise<void> {
  const env = new SimulatedEnv()
  const [near, connection] = connectionPair()
  const callee = new CallClient(env).to(untrustedPeer('evil', 'evil', () => Promise.resolve(near)))
  const client = new AbortController()
  const use = async () => {
    if (call.streams?.output !== true) return callee.call(call, null)
    const { reply, output } = await callee.open(call, null, { signal: client.signal })
    await output.take(100).toArray()
    return reply
  }
  let outcome: unknown
  const keep = (result: unknown) => (outcome = result)
  use().then(keep, keep)
  badReplies[manner]?.({ env, call, connection: connection.resume(), random })
  const { stallMs = 0 } = call.streams ?? {}
  await runFor(env, call.limits.timeoutMs + (stallMs === Infinity ? 0 : stallMs))
  // A client of the API decides how long it waits for its stream.
  if (stallMs === Infinity || manner.startsWith('endless')) client.abort()
  await runFor(env, 0)
  connection.destroy()
  const label = `${manner} for ${call.name}`
  if (outcome instanceof SwarmError) assert.match(errorText(outcome), /^evil\P{Cc}{1,2100}$/u, label)
  else assert.ok(call.reply.validate(outcome) && !JSON.stringify(outcome).includes('\\u001b'), label)
  assert.ok(near.destroyed, label)
}

for (const seed of seeds(1)) {
  test(`each call to a node withstands each bad reply: seed ${seed}`, async () => {
    const random = seededRandom(seed)
    for (const call of calls.filter(({ servedBy }) => servedBy === 'node'))
      for (const manner of Object.keys(badReplies)) await withstand(call, manner, random)
  })
}
