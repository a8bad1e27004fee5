import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeMismatch, replacementId, type DataFacts } from '../../../../src/model/volumes/data-check.js'
import type { ExpectedData } from '../../../../src/model/objects.js'

const day = 86_400_000
const marker = { id: 'a', atMs: 7 * day, hasFiles: true }
const same: DataFacts = { isLocal: true, exists: true, hasFiles: true, marker: { id: 'a', atMs: 7 * day } }
const withMarker = (id: string, atMs: number): DataFacts => ({ ...same, marker: { id, atMs } })
const oldCopy: DataFacts = { ...same, marker: { id: 'a', atMs: 7 * day, oldSinceMs: 8 * day } }
const unmarked: DataFacts = { isLocal: true, exists: true, hasFiles: true }
const missing: DataFacts = { isLocal: true, exists: false }

const cases: Readonly<Record<string, readonly [DataFacts, ExpectedData, RegExp?]>> = {
  'the recorded data': [same, { marker }],
  'data that is newer than the record': [withMarker('a', 8 * day), { marker }],
  'a new volume': [missing, {}],
  'a path that has moved to NFS': [{ isLocal: false, exists: true }, { marker }],
  'a directory that could not get a marker': [unmarked, { marker: { atMs: day, hasFiles: true } }],
  'a pruned volume': [missing, { marker: { atMs: 0 } }, /no longer exists/],
  "last week's snapshot": [
    withMarker('a', 1500),
    { marker },
    /has data from 1970-01-01T00:00:01Z, but was in use until 1970-01-08T00:00:00Z/,
  ],
  'a fresh clone, or an unpacked archive': [{ ...unmarked, isBlank: false }, { marker }],
  'a clone that another task has just given a marker': [withMarker(replacementId('a'), 8 * day), { marker }],
  'a clone from before the recorded use': [withMarker(replacementId('a'), day), { marker }, /has data from/],
  'a clone with only .gitkeep': [
    { ...unmarked, isBlank: true },
    { marker },
    /is not the directory that was used/,
  ],
  'a directory that skepd cannot see': [{ isLocal: true, exists: true }, { marker }, /is not the directory/],
  'a pruned volume that had no files': [missing, { marker: { ...marker, hasFiles: false } }],
  "another task's directory": [withMarker('b', 9 * day), { marker }, /is not the directory/],
  'an emptied directory with the right marker': [{ ...same, hasFiles: false }, { marker }],
  'a copy that says it is old': [oldCopy, { marker }, /is an old copy from 1970-01-09/],
  'an old copy that the user has chosen': [oldCopy, { marker: { ...marker, oldSinceMs: 8 * day } }],
  'the mount point of a missing disk': [
    { ...unmarked, hasFiles: false },
    { marker },
    /is empty, but had files/,
  ],
  'an old copy': [
    same,
    { oldSinceMs: day },
    /is an old copy from 1970-01-02T00:00:00Z: run 'skep volume use db n1'/,
  ],
  'the place of an old copy that was deleted': [missing, { oldSinceMs: day }],
}

for (const [name, [facts, expected, refusal]] of Object.entries(cases)) {
  test(`a task ${refusal ? 'does not start' : 'starts'} on ${name}`, () => {
    const text = describeMismatch({ type: 'volume', source: 'db' }, 'n1', facts, expected)
    if (refusal === undefined) assert.equal(text, undefined)
    else assert.match(text ?? '', refusal)
  })
}
