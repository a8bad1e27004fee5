import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Harm } from '../../../src/model/nodes/harm.js'
import { aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { statusAfter } from './problem-fixture.js'

/** Returns what the status says if a node reports a harm. The service has a memory limit, and its task is on `a`. */
async function shown(node: string, harm: Partial<Harm>) {
  const { open, warnings } = await statusAfter((tx) => {
    const endpoint = { spec: {}, ports: [{ PublishedPort: 22 }], virtualIPs: [] }
    const spec = { Resources: { Limits: { MemoryBytes: 1e9 } } }
    tx.create('services', newObject(aService({ id: 'git', spec: { Name: 'git' }, endpoint })))
    tx.create('tasks', newObject(aTask({ id: 'git.1', serviceId: 'git', nodeId: 'id-a', spec })))
    tx.update('nodes', `id-${node}`, { harms: [{ text: 'harm', isFault: true, ...harm }] })
  })
  return [...open, ...warnings.map((one) => ({ ...one, kind: 'warning' }))]
    .filter(({ text }) => text.startsWith(`on ${node}: harm`))
    .map(({ kind, services }) => `${kind} ${services.join()}`)
}

test("a doctor's finding shows for the services that it harms", async () => {
  assert.deepEqual(await shown('b', { port: '22/tcp' }), ['port-taken git'])
  assert.deepEqual(await shown('a', {}), ['node-fault git'])
  assert.deepEqual(await shown('a', { limits: ['MemoryBytes'], isFault: false }), ['warning git'])
})

test('a finding that harms no service does not show', async () => {
  assert.deepEqual(await shown('b', {}), [])
  for (const scope of [{ port: '22/udp' }, { network: 'other' }, { limits: ['NanoCPUs'] }] as const)
    assert.deepEqual(await shown('a', scope), [])
})
