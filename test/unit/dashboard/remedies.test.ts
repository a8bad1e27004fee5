import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Node, NodeVerdict, Service } from '../../../dashboard/src/api/types.js'
import { suggestRemedies } from '../../../dashboard/src/model/remedies.js'

const gib = 2 ** 30

interface Verdict {
  readonly filters: readonly string[]
  readonly freeGib?: number
  readonly freeCpus?: number
}

const use = (free: number) => ({ free, total: free, reserved: 0 })

function verdict(nodeId: string, { filters, freeGib = 8, freeCpus = 4 }: Verdict): NodeVerdict {
  return {
    nodeId,
    hostname: nodeId,
    fits: filters.length === 0,
    reasons: filters.map((filter) => ({ filter, text: '' })),
    nanoCpus: use(freeCpus * 1e9),
    memoryBytes: use(freeGib * gib),
    genericResources: [],
    activeTasks: 0,
    activeTasksOfService: 0,
  }
}

const stored = { Version: { Index: 1 }, CreatedAt: '', UpdatedAt: '' }

function service(memoryGib: number, cpus = 0, constraints: readonly string[] = []): Pick<Service, 'Spec'> {
  return {
    Spec: {
      TaskTemplate: {
        Resources: { Reservations: { MemoryBytes: memoryGib * gib, NanoCPUs: cpus * 1e9 } },
        Placement: { Constraints: constraints },
      },
    },
  }
}

function nodeWith(Availability: string, Labels: Readonly<Record<string, string>> = {}): (id: string) => Node {
  return (ID) => ({
    ...stored,
    ID,
    Spec: { Availability, Labels },
    Description: { Platform: {}, Resources: {}, Engine: {} },
    Status: { State: 'ready' },
  })
}

const active = nodeWith('active')

test('a drained node that could run the task can be activated', () => {
  const nodes = [verdict('a', { filters: ['ready'] }), verdict('b', { filters: ['ready', 'resources'] })]
  assert.deepEqual(suggestRemedies({ nodes }, service(1), nodeWith('drain'), 1), [
    { kind: 'activate', nodeId: 'a' },
  ])
})

test('a node that lacks one label can get it', () => {
  const nodes = [verdict('a', { filters: ['constraints'] })]
  const constraints = ['node.labels.zone == eu']
  assert.deepEqual(suggestRemedies({ nodes }, service(1, 0, constraints), active, 1), [
    { kind: 'label', nodeId: 'a', label: 'zone', value: 'eu' },
  ])
  const two = [...constraints, 'node.labels.disk==ssd']
  assert.deepEqual(suggestRemedies({ nodes }, service(1, 0, two), active, 1), [])
  const [one] = suggestRemedies({ nodes }, service(1, 0, two), nodeWith('active', { zone: 'eu' }), 1)
  assert.deepEqual(one, { kind: 'label', nodeId: 'a', label: 'disk', value: 'ssd' })
  const spelled = service(1, 0, ['node.labels.zone==EU', 'Node.Labels.disk == ssd'])
  assert.deepEqual(suggestRemedies({ nodes }, spelled, nodeWith('active', { zone: 'eu' }), 1), [one])
})

test('a smaller reservation fits all waiting tasks, and reduces only the scarce resource', () => {
  const nodes = [
    verdict('a', { filters: ['resources'], freeGib: 8 }),
    verdict('b', { filters: ['resources'], freeGib: 6 }),
  ]
  const memoryFor = (waiting: number) => {
    const [remedy] = suggestRemedies({ nodes }, service(12, 1), active, waiting)
    assert.ok(remedy?.kind === 'reserve')
    assert.equal(remedy.nanoCpus, 1e9)
    return remedy.memoryBytes / gib
  }
  const near = (actual: number, most: number) =>
    assert.ok(actual <= most && actual > 0.95 * most, `${actual}`)
  near(memoryFor(1), 8)
  near(memoryFor(2), 6)
  near(memoryFor(3), 4)
})

test('nothing is proposed while a node has room', () => {
  const nodes = [verdict('a', { filters: [] }), verdict('b', { filters: ['ready'] })]
  assert.deepEqual(suggestRemedies({ nodes }, service(1), nodeWith('drain'), 1), [])
})
