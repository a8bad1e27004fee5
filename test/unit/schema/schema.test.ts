import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { frozenVersions, recordingOf } from '../../lib/cluster/recorded-swarm.js'
import { describeSchema, recordingPath } from './describe.js'

const linesOf = (text: string) => text.trimEnd().split('\n')

function assertSame(recorded: readonly string[], current: readonly string[], remedy: string): void {
  const changes = [
    ...recorded.filter((line) => !current.includes(line)).map((line) => `- ${line}`),
    ...current.filter((line) => !recorded.includes(line)).map((line) => `+ ${line}`),
  ]
  const page = 'See "A change to the log or the wire" in CONTRIBUTING.md.'
  assert.ok(changes.length === 0, [...changes, `${remedy} ${page}`].join('\n'))
}

test('the schema of the log and the wire is the recorded one', () => {
  assertSame(linesOf(readFileSync(recordingPath, 'utf8')), describeSchema(), 'Run "npm run schema".')
})

test('the schema of a frozen cluster version stays as it is', () => {
  assert.ok(frozenVersions().includes(1))
  for (const version of frozenVersions()) {
    assertSame(
      linesOf(execFileSync('tar', ['-xzOf', recordingOf(version), './schema.txt'], { encoding: 'utf8' })),
      linesOf(readFileSync(recordingOf(version).replace('.tar.gz', '.txt'), 'utf8')),
      `Cluster version ${version} is frozen. Raise latestClusterVersion, or run "npm run freeze" if no release has it.`,
    )
  }
})
