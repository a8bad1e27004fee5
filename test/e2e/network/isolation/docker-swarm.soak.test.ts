import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IsolationBed } from './bed.js'
import { sendProbes } from './probes.js'
import { skip, warmUp } from './suite.js'
import { documentedTable, measuredTable, moreOpen } from './table.js'

test('no cell of the isolation table is more open than on Docker’s swarm', { skip }, async (t) => {
  const bed = await IsolationBed.create({ orchestrator: 'docker', engine: 'docker' })
  t.after(() => bed.stop())
  const scene = await bed.scene()
  await warmUp(scene)
  const docker = measuredTable([...(await sendProbes(scene)), ...(await sendProbes(scene))], 'any')
  for (const cell of moreOpen(docker, documentedTable())) t.diagnostic(`on Docker: ${cell}`)
  assert.deepEqual(moreOpen(documentedTable(), docker), [])
})
