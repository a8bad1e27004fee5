import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { retireMonitor } from '../../src/worker/dataplane/dns/monitor-process.js'
import { DaemonExited, DaemonProcess, endGroup, endProcess } from '../lib/cluster/daemon-process.js'

test('tests cannot signal their own group, all processes or init', (t) => {
  const kill = t.mock.method(process, 'kill', () => true)
  for (const pid of [0, -1, 1, Number.NaN])
    for (const end of [endProcess, endGroup]) assert.throws(() => end(pid, 'SIGCONT'), /not a process/)
  assert.equal(kill.mock.callCount(), 0)
})

test('a process that has ended has no PID and no child', async () => {
  const ended = new DaemonProcess('true', 'true', [])
  await ended.exit()
  assert.throws(() => ended.pid, DaemonExited)
  assert.throws(() => ended.childPid, DaemonExited)
})

test(
  'a process that reuses the PID of a former DNS monitor gets no signal',
  { skip: !existsSync('/proc') },
  (t) => {
    const kill = t.mock.method(process, 'kill', () => true)
    retireMonitor(process.pid, '/var/lib/skep/dns.json')
    assert.equal(kill.mock.callCount(), 0)
  },
)
