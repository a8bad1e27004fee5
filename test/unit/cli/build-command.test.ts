import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { findBuildCommand } from '../../../src/cli/deploy/build-command.js'

test("buildx runs directly, on the engine's own builder, unless a setting needs the docker CLI", (t) => {
  const DOCKER_CONFIG = mkdtempSync(join(tmpdir(), 'skep-buildx-'))
  t.after(() => rmSync(DOCKER_CONFIG, { recursive: true }))
  const buildx = join(DOCKER_CONFIG, 'cli-plugins/docker-buildx')
  mkdirSync(dirname(buildx))
  writeFileSync(buildx, '', { mode: 0o755 })
  const chosen = (given: NodeJS.ProcessEnv) => {
    const { path, variables } = findBuildCommand({ DOCKER_CONFIG, BUILDX_BUILDER: 'cloud', ...given })
    return [path, variables['BUILDX_BUILDER']]
  }
  assert.deepEqual(chosen({ DOCKER_HOST: 'unix:///run/skep.sock' }), [buildx, 'default'])
  assert.deepEqual(chosen({ DOCKER_CONTEXT: 'prod' }), [buildx, 'prod'])
  assert.deepEqual(chosen({ DOCKER_BUILDKIT: '0' }), ['docker', undefined])
  assert.deepEqual(chosen({ DOCKER_HOST: 'tcp://manager:2376' }), ['docker', undefined])
  chmodSync(buildx, 0o644)
  assert.notEqual(chosen({})[0], buildx)
})
