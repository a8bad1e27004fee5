import assert from 'node:assert/strict'
import { test } from 'node:test'
import { needs } from '../lib/needs.js'
import { condaProgram } from '../lib/images/packages.js'
import { seeds } from '../sim/seeds.js'
import { readWithCompose, silentDifferences } from './loader/compare.js'
import { generateProject, type ProjectFiles } from './loader/projects.js'

/** Compose 5.5 ignores a third layer that restores a value of the first. There, Skep must agree with Compose 2.40. */
function isRegression(files: ProjectFiles, found: readonly string[]): boolean {
  const hasThreeLayers =
    Object.values(files).some((text) => text.includes('extends: base')) &&
    ('override.yaml' in files || 'sub/base.yaml' in files)
  if (found.length === 0 || !hasThreeLayers) return false
  const older = readWithCompose(condaProgram('docker-compose', '2.40'), files)
  return 'model' in older && silentDifferences(files, older).length === 0
}

/** If two files list the same two subnets, Compose 2.40 and 5.5 replace the first with the second. Skep keeps both. */
const lostSubnet = '.networks.default.ipam.config.0.subnet: ours "10.6.0.0/24", theirs "fd00::/64"'

test('generated projects are read as `docker compose config` reads them', { skip: needs('conda') }, (t) => {
  const compose = condaProgram('docker-compose', '5.5')
  const results = seeds(100).map((seed) => {
    const files = generateProject(seed)
    const theirs = readWithCompose(compose, files)
    const found = silentDifferences(files, theirs).filter((one) => one !== lostSubnet)
    return { seed, files, isValid: 'model' in theirs, found: isRegression(files, found) ? [] : found }
  })
  const valid = results.filter(({ isValid }) => isValid).length
  t.diagnostic(`Compose accepts ${valid} of ${results.length} projects`)
  assert.deepEqual(
    results.filter(({ found }) => found.length > 0),
    [],
  )
  assert.ok(valid > results.length / 2, 'two refusals prove little')
})
