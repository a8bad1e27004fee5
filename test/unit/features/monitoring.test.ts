import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { loadAll } from '../../../src/env/loader.js'
import { features } from '../../lib/features.js'
import { page } from '../daemon/metrics/page.js'
import { activeManager } from '../routes/fake-backend.js'

test('the bundled alerts and dashboard use only metrics that exist', async () => {
  const collectors = await loadAll(features.map(({ metrics }) => metrics))
  const scraped = await page(
    ({ swarm }) => {
      swarm.state = { ...activeManager, certificateExpiresMs: 1 }
    },
    { collectors },
  )
  const own = new Set(scraped.match(/(?<=^# HELP )\w+/gm))
  for (const file of ['alerts.yml', 'grafana.json']) {
    const text = readFileSync(`examples/monitoring/${file}`, 'utf8')
    const names = new Set(text.match(/\b(skep|swarm)_[a-z_]+\b/g))
    assert.ok(names.size > 5)
    for (const name of names) assert.ok(own.has(name.replace(/_bucket$/, '')), `${name} in ${file}`)
  }
})
