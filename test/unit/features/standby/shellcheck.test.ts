import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { supervisorScript } from '../../../../src/features/standby/worker/supervisor/script.js'
import { needs } from '../../../lib/needs.js'

const directory = 'src/features/standby/worker/supervisor'

test("the supervisor's files pass shellcheck as one script", { skip: needs('shellcheck') }, () => {
  const paths = readdirSync(directory)
    .filter((name) => name.endsWith('.sh'))
    .map((name) => join(directory, name))
  for (const path of paths) assert.ok(supervisorScript.includes(readFileSync(path, 'utf8')), path)

  const input = paths.map((path) => `. ${path}\n`).join('')
  const flags = ['--shell=sh', '--external-sources', '--check-sourced', '--format=gcc']
  const { status, stdout } = spawnSync('shellcheck', [...flags, '-'], { input, encoding: 'utf8' })
  assert.deepEqual({ status, stdout }, { status: 0, stdout: '' })
})
