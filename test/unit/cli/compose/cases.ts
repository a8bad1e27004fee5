import { readdirSync } from 'node:fs'

export interface ComposeCase {
  readonly name: string
  readonly files: readonly string[]
  readonly envFiles: readonly string[]
  readonly profiles: readonly string[]
  readonly projectDirectory?: string
}

/** Compose files, a folder each. What stands beside `compose.yaml` is read only if it is named there or below. */
export const casesFolder = 'test/unit/cli/compose/files'
/** What `docker compose config` made of them: `recordings/NAME.json`. */
export const recordingsFolder = 'test/unit/cli/compose/recordings'

/** Where the folder of a case stands, for Compose and for us. */
export const projectFolder = '/project'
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

export const cases: readonly ComposeCase[] = readdirSync(casesFolder)
  .sort()
  .map((name) => ({ name, files: ['compose.yaml'], envFiles: [], profiles: [], ...options[name] }))
