import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { describeSchema, recordingPath } from './describe.js'

test('the schema of the log and the wire is the recorded one', () => {
  const recorded = readFileSync(recordingPath, 'utf8').trimEnd().split('\n')
  const current = describeSchema()
  const changes = [
    ...recorded.filter((line) => !current.includes(line)).map((line) => `- ${line}`),
    ...current.filter((line) => !recorded.includes(line)).map((line) => `+ ${line}`),
  ]
  const advice = 'Run "npm run schema". See "A change to the log or the wire" in CONTRIBUTING.md.'
  assert.ok(changes.length === 0, [...changes, advice].join('\n'))
})
