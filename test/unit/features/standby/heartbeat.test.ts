import assert from 'node:assert/strict'
import { test } from 'node:test'
import { heartbeatLifeMs, Heartbeats } from '../../../../src/features/standby/worker/heartbeat.js'
import { parseObservation } from '../../../../src/features/standby/worker/observation.js'

/** Returns a function that takes the time and a row of the supervisor, and returns the verdict. */
function follow(server: 'primary' | 'standby', facts = ' settings=ab') {
  const heartbeats = new Heartbeats()
  return (nowMs: number, { streams = 't', written = '0/0', replayed = '0/0' }) => {
    const row = `${nowMs} ${server === 'standby' ? 't' : 'f'} ${streams} ${replayed} t t ${written} f roles`
    const line = `${'a'.repeat(32)}||${server}|${server}||${row}|0${facts}||`
    heartbeats.note(parseObservation(line) ?? assert.fail(line), nowMs)
    return heartbeats.judge(nowMs)
  }
}

test('a heartbeat proves something only if the standby replays it soon', () => {
  const see = follow('primary')
  assert.equal(see(0, {}).heartbeat, undefined)
  assert.equal(see(1000, { written: '0/F0' }).heartbeat, 'written')
  assert.equal(see(3000, { written: '1/10', replayed: '0/F0' }).heartbeat, 'replayed')
  assert.equal(see(1000 + heartbeatLifeMs, { written: '1/20', replayed: '0/FF' }).heartbeat, 'written')
  assert.equal(see(60_000, { written: '1/30', replayed: '1/20' }).heartbeat, 'written', 'the replay is late')
  assert.equal(see(61_000, { written: '1/30', replayed: '1/30' }).heartbeat, 'replayed')
  assert.equal(see(60_000 + heartbeatLifeMs, { written: '1/30', replayed: '1/30' }).heartbeat, undefined)
})

test('a primary is alone only once it has committed without its standby', () => {
  const see = follow('primary')
  assert.equal(see(0, { written: '0/10' }).isAlone, false)
  assert.equal(see(250, { written: '0/10', streams: 'f' }).isAlone, false)
  assert.equal(see(500, { written: '0/10', streams: 'f' }).isAlone, false)
  assert.equal(see(750, { written: '0/20', streams: 'f' }).isAlone, true)
  assert.equal(see(1000, { written: '0/20' }).isAlone, false)
})

test('a primary that Skep 0.2.0 has started can still go on alone, but proves nothing', () => {
  const see = follow('primary', '')
  see(0, { streams: 'f' })
  assert.deepEqual(see(250, { streams: 'f' }), { isAlone: true })
})

test('a standby notices that no heartbeat arrives', () => {
  const see = follow('standby')
  assert.deepEqual(see(0, { written: '0/10' }), {})
  assert.deepEqual(see(heartbeatLifeMs, { written: '0/10' }), { isStarved: true })
  assert.deepEqual(see(heartbeatLifeMs + 1, { written: '0/20' }), {})
})
