import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { test } from 'node:test'
import { loadProject } from '../../../../src/cli/compose/project.js'
import {
  cases,
  casesFolder,
  environment,
  projectFolder,
  recordingsFolder,
  type ComposeCase,
} from './cases.js'
import { differences } from './differences.js'
import { readProjectFile } from './project-files.js'

for (const one of cases) {
  test(`${one.name} is resolved as Docker Compose does`, () => {
    const recording: unknown = JSON.parse(readFileSync(join(recordingsFolder, `${one.name}.json`), 'utf8'))
    assert.deepEqual(differences(resolve(one), recording), [])
  })
}

function resolve({ name, files, envFiles, profiles, projectDirectory }: ComposeCase): unknown {
  const absolute = (file: string) => posix.join(projectFolder, file)
  return loadProject({
    files: files.map(absolute),
    envFiles: envFiles.map(absolute),
    profiles,
    environment,
    ...(projectDirectory === undefined ? {} : { directory: absolute(projectDirectory) }),
    readFile: (path) => readProjectFile(join(casesFolder, name, posix.relative(projectFolder, path))),
  }).model
}
