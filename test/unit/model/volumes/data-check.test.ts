import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mismatchText, replacementId, type DataFacts } from '../../../../src/model/volumes/data-check.js'
import type { ExpectedData } from '../../../../src/model/objects.js'

const day = 86_400_000
const stamp = { id: 'a', atMs: 7 * day, hasFiles: true }
const same: DataFacts = { isLocal: true, exists: true, hasFiles: true, stamp: { id: 'a', atMs: 7 * day } }
const withStamp = (id: string, atMs: number): DataFacts => ({ ...same, stamp: { id, atMs } })
const retired: DataFacts = { ...same, stamp: { id: 'a', atMs: 7 * day, retiredAtMs: 8 * day } }
const unstamped: DataFacts = { isLocal: true, exists: true, hasFiles: true }
const missing: DataFacts = { isLocal: true, exists: false }

const cases: Readonly<Record<string, readonly [DataFacts, ExpectedData, RegExp?]>> = {
  'the recorded data': [same, { stamp }],
  'data that is newer than the record': [withStamp('a', 8 * day), { stamp }],
  'a new volume': [missing, {}],
  'a path that has moved to NFS': [{ isLocal: false, exists: true }, { stamp }],
  'a folder that could not be stamped': [unstamped, { stamp: { atMs: day, hasFiles: true } }],
  'a pruned volume': [missing, { stamp: { atMs: 0 } }, /no longer exists/],
  "last week's snapshot": [
    withStamp('a', 1500),
    { stamp },
    /has data from 1970-01-01T00:00:01Z, but was in use until 1970-01-08T00:00:00Z/,
  ],
  'a fresh clone, or an unpacked archive': [{ ...unstamped, isBlank: false }, { stamp }],
  'a clone that another task has just stamped': [withStamp(replacementId('a'), 8 * day), { stamp }],
  'a clone from before the recorded use': [withStamp(replacementId('a'), day), { stamp }, /has data from/],
  'a clone with only .gitkeep': [
    { ...unstamped, isBlank: true },
    { stamp },
    /is not the folder that was used/,
  ],
  'a folder that skepd cannot see': [{ isLocal: true, exists: true }, { stamp }, /is not the folder/],
  'a pruned volume that had no files': [missing, { stamp: { ...stamp, hasFiles: false } }],
  "another task's folder": [withStamp('b', 9 * day), { stamp }, /is not the folder/],
  'an emptied folder with the right stamp': [{ ...same, hasFiles: false }, { stamp }],
  'a copy that says it is old': [retired, { stamp }, /is an old copy from 1970-01-09/],
  'an old copy that the user has chosen': [retired, { stamp: { ...stamp, retiredAtMs: 8 * day } }],
  'the mount point of a missing disk': [
    { ...unstamped, hasFiles: false },
    { stamp },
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
    const text = mismatchText({ type: 'volume', source: 'db' }, 'n1', facts, expected)
    if (refusal === undefined) assert.equal(text, undefined)
    else assert.match(text ?? '', refusal)
  })
}
