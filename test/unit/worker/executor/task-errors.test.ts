import assert from 'node:assert/strict'
import { test } from 'node:test'
import { exitError, lastCheckText, unhealthyText } from '../../../../src/worker/executor/task-errors.js'

test("the error of an unhealthy container ends with its last check's output, short and on one line", () => {
  assert.equal(
    exitError(0, unhealthyText + lastCheckText('curl: (7)\r\n\x1b refused\n'))?.message,
    'dockerexec: unhealthy container (last check: curl: (7) refused)',
  )
  assert.match(lastCheckText(`${'x'.repeat(4000)}end`), /^ \(last check: …x{197}end\)$/)
  assert.equal(lastCheckText('\n'), '')
})
