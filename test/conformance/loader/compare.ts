import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { ComposeError } from '../../../src/compose/positions.js'
import { loadProject } from '../../../src/cli/compose/project.js'
import { environment, caseProjectDirectory } from '../../unit/cli/compose/cases.js'
import { differences } from '../../unit/cli/compose/differences.js'
import type { ProjectFiles } from './projects.js'

type Reading =
  | { readonly refusal: string }
  | { readonly model: unknown; readonly warnings?: readonly string[] }

const composeFiles = (files: ProjectFiles) =>
  ['compose.yaml', 'override.yaml'].filter((name) => name in files)

/** Runs `docker compose config` on a project. */
export function readWithCompose(program: string, files: ProjectFiles): Reading {
  const root = mkdtempSync(join(tmpdir(), 'skep-compose-'))
  const cwd = join(root, caseProjectDirectory)
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true })
    writeFileSync(join(cwd, name), text)
  }
  const args = [...composeFiles(files).flatMap((name) => ['--file', name]), 'config', '--format', 'json']
  const { error, status, stdout, stderr } = spawnSync(program, args, {
    cwd,
    env: environment,
    encoding: 'utf8',
  })
  rmSync(root, { recursive: true })
  if (error !== undefined) throw error
  if (status !== 0) return { refusal: stderr }
  return { model: JSON.parse(stdout.replaceAll('$$', () => '$').replaceAll(root, '')) }
}

function readWithSkep(files: ProjectFiles): Reading {
  try {
    return loadProject({
      files: composeFiles(files).map((name) => join(caseProjectDirectory, name)),
      envFiles: [],
      profiles: [],
      environment,
      readFile(path) {
        const text = files[relative(caseProjectDirectory, path)]
        return text === undefined ? undefined : Buffer.from(text)
      },
    })
  } catch (error) {
    if (error instanceof ComposeError) return { refusal: error.message }
    throw error
  }
}

/** Compose's refusals of files that have one clear meaning, which Skep accepts. docs/reference/compose.md lists them. */
const needlessRefusals: readonly RegExp[] = [
  // An override leaves a key empty.
  /<nil>|assignment to entry in nil map/,
  // A number has another type than its key, such as `1.0` for `1`, or a mode in quotes.
  /type '?float64|tmpfs\.mode' expected type|(command\.0|user|dns\.0) must be a string|dns\.\[0\]: unexpected type/,
  // A command has parentheses without quotes.
  /invalid command line string/,
]

/** Skep's refusals of values that Compose drops, rounds or guesses. */
const ownRefusals: readonly RegExp[] = [
  /invalid (number|mode) \d+\.\d/,
  // Compose cuts the command at the operator.
  /command: has (&&|>), but no shell runs it/,
  // Compose cuts `$name` out of the value. Only an env file counts, because Skep accepts that in a Compose file.
  /\.env:\d+: [\w.]+: has a \$ before a name that is not set/,
  // Compose drops a word that follows a quoted value.
  /\.env:\d+: the value goes on after its closing quote/,
]

/** Lists how Skep reads a project differently from Compose, without telling the user. */
export function silentDifferences(files: ProjectFiles, theirs: Reading): readonly string[] {
  const ours = readWithSkep(files)
  if ('refusal' in ours)
    return 'refusal' in theirs || ownRefusals.some((one) => one.test(ours.refusal))
      ? []
      : [`only Skep refuses: ${ours.refusal}`]
  if (ours.warnings?.some((text) => text.includes('unlike Compose'))) return []
  if ('model' in theirs) return differences(ours.model, theirs.model)
  return needlessRefusals.some((one) => one.test(theirs.refusal))
    ? []
    : [`only Compose refuses: ${theirs.refusal}`]
}
