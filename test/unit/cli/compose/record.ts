import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { cases, casesDirectory, environment, caseProjectDirectory, recordingsDirectory } from './cases.js'

/**
 * Records the output of `docker compose config` for each test project:
 * `node dist/test/unit/cli/compose/record.js /usr/libexec/docker/cli-plugins/docker-compose`
 */
const [, , program = 'docker-compose'] = process.argv

mkdirSync(recordingsDirectory, { recursive: true })
for (const { name, files, envFiles, profiles, projectDirectory } of cases) {
  const root = mkdtempSync(join(tmpdir(), 'skep-compose-'))
  const directory = join(root, caseProjectDirectory)
  cpSync(join(casesDirectory, name), directory, { recursive: true })
  const args = [
    ...files.flatMap((file) => ['--file', file]),
    ...envFiles.flatMap((file) => ['--env-file', file]),
    ...profiles.flatMap((profile) => ['--profile', profile]),
    ...(projectDirectory === undefined ? [] : ['--project-directory', projectDirectory]),
  ]
  const done = spawnSync(program, [...args, 'config', '--format', 'json'], {
    cwd: directory,
    env: environment,
    encoding: 'utf8',
  })
  rmSync(root, { recursive: true })
  if (done.status !== 0) throw new Error(`${name}: ${done.stderr}`)
  // Compose prints `$` escaped as in a file, and its paths are specific to this run. Normalize both.
  writeFileSync(
    join(recordingsDirectory, `${name}.json`),
    done.stdout.replaceAll('$$', () => '$').replaceAll(root, ''),
  )
}
