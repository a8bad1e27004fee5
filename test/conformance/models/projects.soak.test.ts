import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { asMapping, getMappingAt, type Mapping } from '../../../src/compose/tree.js'
import { mapValues } from '../../../src/env/own.js'
import { needs } from '../../lib/needs.js'
import { compareSpecs, projectsIn } from './same-specs.js'

const swarms = 4

test(
  'curl and skep deploy give the same specs for the test projects',
  { skip: needs('conda'), concurrency: swarms },
  async (t) => {
    const root = mkdtempSync(join(tmpdir(), 'skep-models-'))
    t.after(() => rmSync(root, { recursive: true }))
    const scenes = getMappingAt(
      parse(readFileSync('test/e2e/apps/differential/projects.yaml', 'utf8')) as Mapping,
      'projects',
    )
    const written = Object.entries(scenes).map(([name, scene]) => {
      const compose = getMappingAt(asMapping(scene), 'compose')
      const services = mapValues(getMappingAt(compose, 'services'), (one) => ({
        image: 'app',
        ...asMapping(one),
      }))
      const file = join(root, name, 'compose.yaml')
      mkdirSync(join(root, name))
      writeFileSync(file, JSON.stringify({ ...compose, services }))
      return file
    })
    const files = [...projectsIn('test'), ...written]
    const shares = Array.from({ length: swarms }, (_, swarm) =>
      files.filter((_file, at) => at % swarms === swarm),
    )
    const counts = await Promise.all(shares.map((share) => compareSpecs(t, share)))
    assert.ok(counts.reduce((sum, count) => sum + count) >= 40)
  },
)
