import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isBookkeeping, listWrittenChanges } from '../../../dashboard/src/model/changes.js'

const confined = { path: 'Labels[skep.confined]', after: 'true' }

test("Skep's own labels are no change, but a label that imitates one is", () => {
  const imitation = { path: 'Labels[xLabels[skep.files]', after: '1' }
  assert.deepEqual(listWrittenChanges([confined, imitation]), [imitation])
  assert.deepEqual([[confined], [confined, imitation], []].map(isBookkeeping), [true, false, false])
})
