import assert from 'node:assert/strict'
import { test } from 'node:test'
import { followRecoveries } from '../../../src/cli/volume/recovery.js'
import { DaemonClient } from '../../../src/client/daemon-client.js'
import { replyTo } from '../../lib/api/replies.js'

const crash = { step: 'starting', awaited: 'migrate', obstacle: 'exit code 1' } as const
const cases = [
  ['an obstacle that passes', [crash, { step: 'saving' }, { step: 'ended' }], 0, /^$/],
  ['a rebuilt swarm, which makes no backup yet', [{ step: 'deferred' }], 0, /^$/],
  ['a job that fails', [crash, crash], 1, /db.1 has its data, but migrate does not work yet: exit code 1/],
  ['a backup that fails', [{ step: 'ended', obstacle: 'no room' }], 1, /its new backup has failed: no room/],
] as const

for (const [name, states, code, complaint] of cases) {
  test(`a restore exits with ${code} after ${name}`, async (t) => {
    const steps = { starting: 'starting', saving: 'finishing', deferred: 'waiting', ended: 'ended' } as const
    const replies: unknown[] = states.map((state) =>
      replyTo('GET /skep/v1/operations/{id}', {
        state: state.step === 'ended' ? 'done' : 'running',
        step: steps[state.step],
        ...(state === crash && { obstacle: crash.obstacle }),
      }),
    )
    const recovery = { replica: 'db.1', ...states.at(-1) }
    replies.push(replyTo('GET /skep/v1/volume-moves/{id}', { state: 'done', recovery }))
    t.mock.method(DaemonClient.prototype, 'json', () => Promise.resolve(replies.shift()))
    const error = t.mock.method(console, 'error', () => undefined)
    assert.equal(
      await followRecoveries(new DaemonClient('unix:///unused.sock'), ['id'], { patience: 1 }),
      code,
    )
    assert.match(error.mock.calls.map((call) => String(call.arguments[0])).join(), complaint)
    assert.deepEqual(replies, [])
  })
}
