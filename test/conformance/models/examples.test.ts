import assert from 'node:assert/strict'
import { test } from 'node:test'
import { needs } from '../../lib/needs.js'
import { compareSpecs, projectsIn } from './same-specs.js'

test('curl and skep deploy give the same specs for the examples', { skip: needs('conda') }, async (t) => {
  assert.ok((await compareSpecs(t, ['examples', 'test/conformance/models'].flatMap(projectsIn))) >= 5)
})
