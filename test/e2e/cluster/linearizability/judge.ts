import { execFileSync } from 'node:child_process'
import type { TestContext } from 'node:test'
import { toolCaches } from '../../../lib/runner/cache.js'
import { online } from '../../../lib/runner/sandbox.js'
import type { History } from './history.js'

/** Has Porcupine judge the history of each contested config. Returns the different verdicts. */
export function judge(t: TestContext, { calls }: History): readonly string[] {
  const output = execFileSync(...online('go', 'run', '.'), {
    cwd: 'test/e2e/cluster/linearizability/porcupine',
    env: { ...process.env, ...toolCaches() },
    input: JSON.stringify(calls),
    encoding: 'utf8',
  })
  const verdicts = Object.values(JSON.parse(output) as Record<string, string>)
  t.diagnostic(`${calls.length} calls: ${tally(calls.map(({ kind, outcome }) => `${kind} ${outcome}`))}`)
  t.diagnostic(`${verdicts.length} histories: ${tally(verdicts)}`)
  return [...new Set(verdicts)]
}

function tally(words: readonly string[]): string {
  const count = (word: string) => words.filter((other) => other === word).length
  return [...new Set(words)]
    .sort()
    .map((word) => `${count(word)} ${word}`)
    .join(', ')
}
