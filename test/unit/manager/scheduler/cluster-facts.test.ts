import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Service } from '../../../../src/model/objects.js'
import { ClusterFacts } from '../../../../src/manager/scheduler/cluster-facts.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { aService, timed } from '../../../lib/fakes/builders.js'

const service = (Name: string, Labels?: Readonly<Record<string, string>>) =>
  aService({ id: `id of ${Name}`, spec: { Name, ...(Labels !== undefined && { Labels }) } })

const awayFromDb = { 'skep.anti-affinity': 'db' }

/** Creates a cluster with these services, and a function to change them. */
function start(...services: readonly Service[]) {
  const tables = emptyTables()
  for (const one of services) tables.services.set(one.id, one)
  const facts = new ClusterFacts(timed(tables))
  const note = (before: Service | undefined, after: Service | undefined) => {
    const id = before?.id ?? after?.id ?? ''
    tables.services.set(id, after)
    return facts.note({ table: 'services', id, before, after })
  }
  return { facts, note }
}

test('adding or removing a service retries the tasks with an affinity or anti-affinity to it', () => {
  const { facts, note } = start()
  const db = facts.selected({ name: 'db' })
  assert.equal(note(undefined, service('web')), false)
  assert.equal(note(undefined, service('db')), true)
  assert.deepEqual([...db], ['id of db'])
  assert.equal(note(service('db'), undefined), true)
  assert.deepEqual([...db], [])
})

test('a service update retries waiting tasks only if its labels change', () => {
  const web = service('web', awayFromDb)
  const { note } = start(web)
  const scaled = { ...web, spec: { ...web.spec, Mode: { Replicated: { Replicas: 9 } } } }
  assert.equal(note(web, scaled), false)
  assert.equal(note(scaled, service('web', {})), true)
  assert.equal(note(service('web', {}), web), true)
  assert.equal(note(service('web', {}), service('web', { team: 'a' })), false)
})

test('anti-affinity holds in both directions, for services that come later too', () => {
  const db = service('db')
  const web = service('web', awayFromDb)
  const { facts, note } = start(db)
  const findExcludingServices = () => [...facts.findExcludingServices(db)]
  assert.deepEqual(findExcludingServices(), [])
  note(undefined, web)
  assert.deepEqual(findExcludingServices(), ['id of web'])
  assert.deepEqual([...facts.findExcludingServices(web)], [])
  assert.equal(note(web, undefined), true, 'its nodes are free for the database')
  assert.deepEqual(findExcludingServices(), [])
})
