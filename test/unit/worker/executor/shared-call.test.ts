import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { SharedCall } from '../../../../src/worker/executor/dockerd/shared-call.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const never = new AbortController().signal

function setup() {
  const calls: { readonly signal: AbortSignal; readonly resolve: (text: string) => void }[] = []
  const env = new SimulatedEnv()
  const shared = new SharedCall(
    env,
    (signal) => new Promise<string>((resolve) => calls.push({ signal, resolve })),
  )
  return { env, calls, shared }
}

describe('a shared call', () => {
  it('never returns the result of a call that started before the request', async () => {
    const { calls, shared } = setup()
    const early = shared.run(never)
    await setImmediate()
    const late = [shared.run(never), shared.run(never)]
    calls[0]?.resolve('old')
    await setImmediate()
    calls[1]?.resolve('new')
    assert.equal(calls.length, 2)
    assert.deepEqual(await Promise.all([early, ...late]), ['old', 'new', 'new'])
    assert.equal(shared.hasCallers, false)
  })

  it('does not block later callers behind a call that hangs', async () => {
    const { env, calls, shared } = setup()
    void shared.run(never)
    await setImmediate()
    const late = [shared.run(never), shared.run(never)]
    await env.advanceAsync(10_000)
    assert.equal(calls.length, 2)
    calls[1]?.resolve('new')
    assert.deepEqual(await Promise.all(late), ['new', 'new'])
    void shared.run(never)
    await setImmediate()
    assert.equal(calls.length, 3)
  })

  it('continues until its last caller aborts, and then blocks nobody', async () => {
    const { calls, shared } = setup()
    const [a, b] = [new AbortController(), new AbortController()]
    const [ofA, ofB] = [shared.run(a.signal), shared.run(b.signal)]
    await setImmediate()
    a.abort(new Error('a'))
    await assert.rejects(ofA, /a/)
    assert.equal(calls[0]?.signal.aborted, false)
    b.abort(new Error('b'))
    await assert.rejects(ofB, /b/)
    assert.equal(calls[0]?.signal.aborted, true)
    const next = shared.run(never)
    await setImmediate()
    calls[1]?.resolve('next')
    assert.equal(await next, 'next')
  })

  it('does not fail for a new caller because an earlier one aborted while waiting', async () => {
    const { calls, shared } = setup()
    const first = shared.run(never)
    await setImmediate()
    const impatient = new AbortController()
    const given = shared.run(impatient.signal)
    impatient.abort(new Error('given up'))
    await assert.rejects(given, /given up/)
    const last = shared.run(never)
    calls[0]?.resolve('first')
    await setImmediate()
    calls[1]?.resolve('last')
    assert.deepEqual(await Promise.all([first, last]), ['first', 'last'])
  })
})
