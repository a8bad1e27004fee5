import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Sealer } from '../../../src/env/db/index.js'
import { FlushSegments, type ChangedObjects } from '../../../src/store/segments.js'
import { aService, aTask } from '../../lib/fakes/builders.js'

test('a segment ends after 64 kB of objects or task specs, and an empty one is not written', () => {
  const sealer = new Sealer(new Map([[1, Buffer.alloc(32)]]), 1)
  const count = (table: ChangedObjects['table'], objects: ChangedObjects['objects'], gone: string[] = []) => {
    const previous = { appliedIndex: 0, base: 0, flush: 0, entries: 0, digest: '' }
    return [...new FlushSegments(sealer, previous, false).put({ table, objects, gone })].length
  }
  const ids = ['a', 'b', 'c', 'd', 'e']
  const large = () => ({ ContainerSpec: { Image: 'x'.repeat(40_000) } })
  const services = ids.map((id) => aService({ id, spec: { TaskTemplate: large() } }))
  const tasks = ids.map((id) => aTask({ id, spec: large() }))
  assert.deepEqual(
    [count('services', services), count('tasks', tasks), count('tasks', []), count('tasks', [], ['a'])],
    [3, 3, 0, 1],
  )
})
