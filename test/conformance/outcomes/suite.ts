import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { needs } from '../../lib/needs.js'
import { compare, type Outcome } from './compare.js'
import { program, shellPath } from './lab.js'
import { isAccepted } from './listed.js'
import { play } from './play.js'
import type { Round } from './round.js'

interface Recording {
  /** A hash of the round and the scripts that play it. */
  readonly hash: string
  readonly outcomes: readonly Outcome[]
}

interface Recordings {
  readonly directory: string
  /** Whether the rival plays a round that has no current recording. */
  readonly mayRecord: boolean
}

const transcripts = 'build/outcomes'

/** Plays a round, and keeps what happened in each scene for the reader of a failure. */
async function playAndLog(round: Round, expected?: readonly Outcome[]): Promise<readonly Outcome[]> {
  const { outcomes, journal } = await play(round, expected)
  mkdirSync(transcripts, { recursive: true })
  for (const { scene, commands } of round.steps[0]?.turns ?? []) {
    const files = Object.entries(commands[0]?.files ?? {}).flatMap(([name, text]) =>
      name.endsWith('.yaml') ? `# ${name}\n${text}` : [],
    )
    const path = `${transcripts}/${round.rival}-${round.seed}-${scene}.${expected === undefined ? 'rival' : 'skep'}.log`
    writeFileSync(path, [...files, journal.transcript(scene), ''].join('\n'))
  }
  return outcomes
}

async function outcomesOfRival(
  round: Round,
  { directory, mayRecord }: Recordings,
): Promise<readonly Outcome[]> {
  const path = join(directory, `${round.rival}-${round.seed}.json`)
  const hash = createHash('sha256')
    .update(JSON.stringify([round, program, readFileSync(shellPath, 'utf8')]))
    .digest('hex')
  const recording = existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as Recording) : undefined
  if (recording?.hash === hash) return recording.outcomes
  assert.ok(mayRecord, `${path} does not have these scenes. Run this test with SKEP_TEST_RECORD=1`)
  const outcomes = await playAndLog(round)
  const refused = Object.entries(outcomes[0]?.exits ?? {}).filter(([, [exit]]) => exit !== 0)
  assert.deepEqual(refused, [], 'the rival must accept each project')
  writeFileSync(path, JSON.stringify({ hash, outcomes } satisfies Recording))
  return outcomes
}

/** Declares the test of a round, with a subtest for each scene. */
export function testRound(
  round: Round,
  recordings: Recordings = { directory: transcripts, mayRecord: true },
): void {
  const skip = needs('cli', 'engine', 'nftables', 'registry', 'conda')
  test(`Skep does no worse than ${round.rival}, seed ${round.seed}`, { skip }, async (t) => {
    const expected = await outcomesOfRival(round, recordings)
    const differences = compare(round, expected, await playAndLog(round, expected))
    for (const { scene, services } of round.steps[0]?.turns ?? []) {
      await t.test(`${scene}: ${services.map(({ kind }) => kind).join(', ')}`, () => {
        const own = differences.filter(({ turn }) => turn.scene === scene)
        const unlisted = own.filter((one) => !isAccepted(one)).map(({ text }) => text)
        if (unlisted.length > 0)
          assert.fail([...unlisted, `See ${transcripts}/${round.rival}-${round.seed}-${scene}.*`].join('\n'))
      })
    }
  })
}
