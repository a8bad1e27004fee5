import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  formatLastCheck,
  unhealthyError,
  outOfMemoryError,
} from '../../../../src/worker/executor/task-errors.js'

test("the error of an unhealthy container ends with its last check's output, short and on one line", () => {
  assert.equal(
    unhealthyError(0, formatLastCheck('curl: (7)\r\n\x1b refused\n')).message,
    'dockerexec: unhealthy container (last check: curl: (7) refused)',
  )
  assert.match(formatLastCheck(`${'x'.repeat(4000)}end`), /^ \(last check: …x{197}end\)$/)
  assert.equal(formatLastCheck('\n'), '')
})

test('only the kernel, and no output of a health check, makes a failure one of memory', () => {
  const error = outOfMemoryError(137, 1024)
  assert.deepEqual(
    [error?.message, error?.failure],
    ['task: non-zero exit (137): out of memory (limit 1 KiB)', 'memory'],
  )
  assert.equal(unhealthyError(137, formatLastCheck('out of memory')).failure, 'unhealthy')
})
