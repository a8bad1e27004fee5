// Decides which command runs which test file.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** `quick` is `npm test`, `system` is `npm run test:system`, and `soak` is `npm run soak`. */
export type Tier = 'quick' | 'system' | 'soak'

export interface TestFile {
  /** Relative to `test`: `unit/env/id.test.ts`. */
  readonly path: string
  /** The source code. */
  readonly text: string
}

/** Reads all test files of the project in the current folder. */
export function readTestFiles(): readonly TestFile[] {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.ts'))
    .map((path) => ({ path, text: readFileSync(join('test', path), 'utf8') }))
}

/** The folders and files of `npm test`. */
export const quickPaths = [
  'conformance/routes-captures.test.ts',
  'contract/executor-sim.test.ts',
  'contract/plugin-stop.test.ts',
  'contract/raft-log.test.ts',
  'e2e/api/bad-input.test.ts',
  'e2e/cli/closed-output.test.ts',
  'e2e/api/daemon.test.ts',
  'e2e/cluster/departures.test.ts',
  'e2e/cli/escapes.test.ts',
  'e2e/cluster/kill.test.ts',
  'e2e/cluster/workers.test.ts',
  'sim/',
  'types.test.ts',
  'unit/',
]

/** These take a minute or more. They start first and in this order, so that the run does not end with one of them alone. */
const slowPaths = [
  'types.',
  'sim/cluster/',
  'unit/manager/',
  'unit/features/',
  'sim/',
  'unit/node/',
  'unit/routes/',
  'e2e/docs/promises/',
  'e2e/docs/tutorial',
  'e2e/apps/',
  'e2e/network/isolation/',
  'e2e/dashboard/dashboard.',
  'e2e/deploy/deploy.',
  'e2e/docs/documents',
  'e2e/network/doctor-faults',
  'e2e/api/examples',
  'e2e/agent/faults-engine',
  'e2e/network/network',
  'e2e/docs/readme',
  'e2e/access/socket-mounts',
  'e2e/engine/spawn',
  'e2e/network/standalone',
  'e2e/access/users.',
]

/** A file that calls `needs` is a system test, wherever it is. */
export function tierOf({ path, text }: TestFile): Tier {
  if (path.endsWith('.soak.test.ts')) return 'soak'
  return quickPaths.some((start) => path.startsWith(start)) && !/\bneeds\(/.test(text) ? 'quick' : 'system'
}

/** Whether a file of the quick tier calls the code directly. */
export function isUnitOrSimulation(file: TestFile): boolean {
  return tierOf(file) === 'quick' && /^(unit|sim)\//.test(file.path)
}

/** Whether a file needs the bundled programs. Unit tests and simulations do only if they name one. */
export function usesPrograms(file: TestFile): boolean {
  return !isUnitOrSimulation(file) || /\/lib\/\w+\/(programs|skepd|skep-cli)\.js|'bin\/skep'/.test(file.text)
}

/**
 * Returns the files that a command runs, in the order in which they start.
 * @param tier `soak` includes the files of other tiers that play seeds. Undefined: files of all tiers.
 * @param parts if there are any, the path from the project's root must contain one of them.
 */
export function selectTests(
  files: readonly TestFile[],
  tier: Tier | undefined,
  parts: readonly string[] = [],
): readonly TestFile[] {
  const playsSeeds = ({ text }: TestFile) => /\/(seeds|fuzz)\.js/.test(text)
  const rank = ({ path }: TestFile) => [...slowPaths, ''].findIndex((start) => path.startsWith(start))
  return files
    .filter((file) => tier === undefined || tierOf(file) === tier || (tier === 'soak' && playsSeeds(file)))
    .filter(({ path }) => parts.length === 0 || parts.some((part) => `test/${path}`.includes(part)))
    .sort((a, b) => rank(a) - rank(b) || (a.path < b.path ? -1 : 1))
}
