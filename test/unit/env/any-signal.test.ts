import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { anySignal, withAnySignal } from '../../../src/env/any-signal.js'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

test('the first source that aborts passes its reason to all signals derived from it', () => {
  const [first, second] = [new AbortController(), new AbortController()]
  const sources = [second.signal, first.signal]
  const early = [anySignal(sources), anySignal(sources)]
  assert.ok(early.every(({ signal }) => !signal.aborted))
  first.abort('first')
  const late = anySignal(sources)
  second.abort('second')
  assert.deepEqual(
    [...early, late].map(({ signal }): unknown => signal.reason),
    ['first', 'first', 'first'],
  )
})

test('a long-lived source retains no signal that has aborted, or whose work has ended', async () => {
  const lasting = new AbortController()
  const made: WeakRef<AbortSignal>[] = []
  const use = (signal: AbortSignal) => {
    signal.addEventListener('abort', () => undefined)
    made.push(new WeakRef(signal))
  }
  const brief = new AbortController()
  use(anySignal([brief.signal, lasting.signal]).signal)
  brief.abort('done')
  await withAnySignal([lasting.signal], (signal) => Promise.resolve(use(signal)))
  await assert.rejects(
    withAnySignal([lasting.signal], (signal) => Promise.resolve(use(signal)).then(() => assert.fail())),
  )
  use(anySignal([lasting.signal]).signal)

  await setImmediate()
  collect()
  assert.deepEqual(
    made.map((signal) => signal.deref() !== undefined),
    [false, false, false, true],
  )
  lasting.abort()
})
