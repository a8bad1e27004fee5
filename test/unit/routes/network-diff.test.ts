import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatDiff } from '../../../src/cli/doctor/command.js'
import { networkDiff, testApp } from './fake-backend.js'

test('the network diff is available for all networks or for one', async () => {
  const { app, swarm } = testApp()
  const all = await app.inject({ method: 'GET', url: '/skep/v1/network/diff' })
  assert.equal(all.statusCode, 200)
  assert.deepEqual(all.json(), networkDiff)
  await app.inject({ method: 'GET', url: '/skep/v1/network/diff?network=web' })
  assert.deepEqual(
    swarm.calls.map(({ argument }) => argument),
    [undefined, 'web'],
  )
})

test('`skep doctor --network` prints a line for each difference, and warnings first', () => {
  assert.equal(
    formatDiff(networkDiff),
    [
      'Warning: port 22/tcp is not published on this node: sshd holds it',
      'NETWORK   DIFFERENCE',
      'web       missing route 10.0.2.12/32 via 240.0.0.2',
      'Repaired since the daemon started: 3',
    ].join('\n'),
  )
  assert.match(formatDiff({ ...networkDiff, differences: [] }), /^No differences\.$/m)
  assert.equal(
    formatDiff({ ...networkDiff, problem: 'needs root' }),
    'Overlay networks do not work on this node: needs root',
  )
})
