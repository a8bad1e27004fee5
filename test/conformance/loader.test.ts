import assert from 'node:assert/strict'
import { test } from 'node:test'
import { needs } from '../lib/needs.js'
import { condaProgram } from '../lib/packages.js'
import { seeds } from '../sim/seeds.js'
import { readWithCompose, silentDifferences } from './loader/compare.js'
import { generateProject } from './loader/projects.js'

test('generated projects are read as `docker compose config` reads them', { skip: needs('conda') }, (t) => {
  const compose = condaProgram('docker-compose', '5.5')
  const results = seeds(100).map((seed) => {
    const files = generateProject(seed)
    const theirs = readWithCompose(compose, files)
    return { seed, files, isValid: 'model' in theirs, found: silentDifferences(files, theirs) }
  })
  const valid = results.filter(({ isValid }) => isValid).length
  t.diagnostic(`Compose accepts ${valid} of ${results.length} projects`)
  assert.deepEqual(
    results.filter(({ found }) => found.length > 0),
    [],
  )
  assert.ok(valid > results.length / 2, 'two refusals prove little')
})
