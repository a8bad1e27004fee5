import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { needs } from '../lib/needs.js'

test(
  'Prometheus accepts the alert rules, and each alert fires only for its own failure',
  { skip: needs('prometheus') },
  () => {
    for (const [command, file] of [
      ['check', 'alerts.yml'],
      ['test', 'alerts.test.yml'],
    ] as const) {
      const run = spawnSync('promtool', [command, 'rules', file], {
        cwd: 'examples/monitoring',
        encoding: 'utf8',
      })
      assert.equal(run.status, 0, run.stdout + run.stderr)
    }
  },
)
