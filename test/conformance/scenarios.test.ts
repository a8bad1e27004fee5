import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { describeScenarios } from './compare-scenarios.js'
import { acceptedScenarios } from './scenarios/accepted.js'

describeScenarios('28.5')

test('docs/contributing/minor-differences.md lists the accepted differences', () => {
  const page = readFileSync('docs/contributing/minor-differences.md', 'utf8')
  for (const [scenario, { name }] of acceptedScenarios) assert.ok(page.includes(`\`${name}\``), scenario)
})
