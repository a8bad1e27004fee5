import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clipLine } from '../../../dashboard/src/model/log-lines.js'
import {
  findAnchor,
  fromLocalInput,
  logsHref,
  toLocalInput,
} from '../../../dashboard/src/model/log-search.js'

const [two, three, four] = [2, 3, 4].map((hour) => `2027-01-04T0${hour}:00:00.000Z`)

test('a link names the logs and the time', () => {
  assert.equal(
    logsHref({ stack: 'a&b', text: '', at: 0 }),
    '/ui/logs?stack=a%26b&at=1970-01-01T00%3A00%3A00.000Z',
  )
})

test('the page opens at its time, or at the nearest end of its period', () => {
  assert.equal(findAnchor({ since: two, at: three, until: four }), three)
  assert.equal(findAnchor({ since: three }), three)
  assert.equal(findAnchor({ since: three, at: two }), three)
  assert.equal(findAnchor({ at: four, until: three }), undefined)
})

test('a time survives the form', () => {
  for (const bound of ['since', 'until'] as const)
    assert.equal(fromLocalInput(bound, toLocalInput(bound, three)), three)
})

test('the same time in From and To selects that second', () => {
  assert.equal(fromLocalInput('until', toLocalInput('since', three)), '2027-01-04T03:00:01.000Z')
})

test('a time that the API cannot take is left out', () => {
  for (const value of ['', '20270-01-04T03:00']) assert.equal(fromLocalInput('since', value), undefined)
  for (const time of ['never', '+275760-09-13T00:00:00Z']) assert.equal(toLocalInput('since', time), '')
})

test('a long line is shortened to the part around its match', () => {
  assert.deepEqual(clipLine('a Timeout b', 'timeout'), { before: 'a ', match: 'Timeout', after: ' b' })
  const { before, match, after } = clipLine(`${'a'.repeat(9000)}Timeout${'b'.repeat(9000)}`, 'timeout')
  assert.deepEqual([before, match, after], [`…${'a'.repeat(500)}`, 'Timeout', `${'b'.repeat(493)}…`])
  assert.equal(clipLine('a'.repeat(9000)).after, `${'a'.repeat(1000)}…`)
})
