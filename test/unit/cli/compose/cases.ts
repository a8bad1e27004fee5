import { readdirSync } from 'node:fs'

export interface ComposeCase {
  readonly name: string
  readonly files: readonly string[]
  readonly envFiles: readonly string[]
  readonly profiles: readonly string[]
  readonly projectDirectory?: string
}

/** Test projects, one per directory. Other files in a directory are read only if its Compose files refer to them. */
export const casesDirectory = 'test/unit/cli/compose/files'
/** The output of `docker compose config` for each test project, in `NAME.json`. */
export const recordingsDirectory = 'test/unit/cli/compose/recordings'

/** The path under which a test project appears, both in the recordings and in the tests. */
export const caseProjectDirectory = '/project'
export const environment = { HOME: '/home/me', TOKEN: 't0ken', FROM_SHELL: 'shell', SHELL_WINS: 'shell' }

const override = { files: ['compose.yaml', 'override.yaml'] }
const options: Readonly<Record<string, Partial<ComposeCase>>> = {
  'documents-of-old': { files: ['docker-compose.yml'] },
  'env-file-order': { envFiles: ['one.env', 'two.env'] },
  'merge-lists': override,
  override,
  'profiles-chosen': { profiles: ['all'] },
  'project-directory': { files: ['sub/compose.yaml'], projectDirectory: '.' },
  reset: override,
}

export const cases: readonly ComposeCase[] = readdirSync(casesDirectory)
  .sort()
  .map((name) => ({ name, files: ['compose.yaml'], envFiles: [], profiles: [], ...options[name] }))
