import assert from 'node:assert/strict'
import { tmpdir } from 'node:os'
import { test } from 'node:test'
import { Owner } from '../../../../src/worker/executor/dockerd/owner.js'

test('a daemon answers for its own containers, and for those of a data root that is gone', () => {
  const owner = new Owner('/data', 'machine')
  const labels = {
    own: owner.label,
    'deleted data root': new Owner('/no/such/directory', 'machine').label,
    'another daemon': new Owner(tmpdir(), 'machine').label,
    'a daemon in another container': new Owner('/data', 'container').label,
    'no label': undefined,
  }
  const claimed = Object.entries(labels).filter(([, label]) => owner.isResponsibleFor(label))
  assert.deepEqual(
    claimed.map(([what]) => what),
    ['own', 'deleted data root'],
  )
})
