import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EndpointSpec, ServiceSpec, TaskSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { isTaskDirty } from '../../../../src/manager/orchestrator/index.js'
import { aNode, aService, aTask } from './builders.js'

const template: TaskSpec = {
  ContainerSpec: { Image: 'app:1', Env: ['A=1'] },
  Resources: { Limits: { NanoCPUs: 1 } },
  Placement: { Constraints: ['node.role==worker'] },
}

function isDirtyAfter(change: ServiceSpec, from: ServiceSpec = {}): boolean {
  const before = aService({ TaskTemplate: template, ...from })
  const endpoint = { spec: before.spec.EndpointSpec ?? {}, ports: [], virtualIPs: [] }
  const task = aTask(before, { endpoint })
  const after = aService({ TaskTemplate: template, ...from, ...change }, { specVersion: 7 })
  return isTaskDirty(after, task, aNode())
}

test("a task with its service's spec version is kept, even if the specs differ", () => {
  const service = aService({}, { specVersion: 3 })
  const task = aTask(service, { spec: { ContainerSpec: { Image: 'other' } } })
  assert.equal(isTaskDirty(service, task, aNode()), false)
})

test('a new placement replaces a task only if its node does not satisfy it', () => {
  const placed = (Constraints: string[]) => ({ TaskTemplate: { ...template, Placement: { Constraints } } })
  assert.equal(isDirtyAfter(placed(['node.id==node1'])), false)
  assert.equal(isDirtyAfter(placed(['node.id==node2'])), true)
  const Placement = { ...template.Placement, MaxReplicas: 1 }
  assert.equal(isDirtyAfter({ TaskTemplate: { ...template, Placement } }), false)
})

test('a task without a node is replaced after any change of the placement', () => {
  const before = aService({ TaskTemplate: template })
  const after = aService({ TaskTemplate: { ...template, Placement: {} } }, { specVersion: 7 })
  assert.equal(isTaskDirty(after, aTask(before), undefined), true)
})

test('any other change of the task spec replaces a task', () => {
  const changes: TaskSpec[] = [
    { ContainerSpec: { Image: 'app:2', Env: ['A=1'] } },
    { ContainerSpec: { Image: 'app:1', Env: ['A=2'] } },
    { ForceUpdate: 1 },
    { Networks: [{ Target: 'net' }] },
    { Resources: { Limits: { NanoCPUs: 2 } } },
    { LogDriver: { Name: 'syslog' } },
    { RestartPolicy: { Condition: 'none' } },
  ]
  for (const change of changes) {
    const dirty = isDirtyAfter({ TaskTemplate: { ...template, ...change } })
    assert.equal(dirty, true, JSON.stringify(change))
  }
})

test('a change of replicas, labels or update settings replaces no task', () => {
  const change: ServiceSpec = {
    Labels: { a: 'b' },
    Mode: { Replicated: { Replicas: 9 } },
    UpdateConfig: { Parallelism: 4 },
    RollbackConfig: {},
  }
  assert.equal(isDirtyAfter(change), false)
})

test('changed labels replace a task only if they set options of its container', () => {
  const isDirty = (from: Record<string, string>, to: Record<string, string>) => {
    const before = aService({ Labels: from })
    const serviceAnnotations = { name: 'web', labels: from }
    return isTaskDirty(
      aService({ Labels: to }, { specVersion: 7 }),
      aTask(before, { serviceAnnotations }),
      aNode(),
    )
  }
  const devices = { 'skep.devices': '/dev/fuse' }
  assert.equal(isDirty({}, devices), true)
  assert.equal(isDirty(devices, {}), true)
  assert.equal(isDirty({}, { 'skep.api': 'discover' }), true)
  assert.equal(isDirty(devices, { 'skep.devices': '/dev/null' }), true)
  assert.equal(
    isDirty(devices, { ...devices, a: 'b', 'skep.affinity': 'db', 'skep.rebalance': 'auto' }),
    false,
  )
})

test('missing fields, null and empty lists are equal', () => {
  const sent = JSON.parse('{"Image":"app:1","Env":["A=1"],"Args":[],"Mounts":null}') as object
  assert.equal(isDirtyAfter({ TaskTemplate: { ...template, ContainerSpec: sent } }), false)
})

test('new credentials replace a task only if its image may be missing', () => {
  const service = aService({ TaskTemplate: template }, { specVersion: 7, registryAuth: 'new' })
  const of = (state: TaskState, desiredState: TaskState = TaskState.Running) =>
    isTaskDirty(service, aTask(service, { specVersion: 0, state, desiredState }), aNode())
  assert.equal(of(TaskState.Running), false)
  assert.equal(of(TaskState.Ready), false)
  assert.equal(of(TaskState.Preparing), true)
  assert.equal(of(TaskState.Failed), true)
  assert.equal(of(TaskState.Running, TaskState.Shutdown), true)
  const preparing = { specVersion: 0, state: TaskState.Preparing, registryAuth: 'new' }
  assert.equal(isTaskDirty(service, aTask(service, preparing), aNode()), false, 'the same credentials')
})

test('a change of ports or endpoint mode replaces a task', () => {
  const ports = (...Ports: number[]): EndpointSpec => ({
    Ports: Ports.map((TargetPort) => ({ TargetPort, PublishedPort: 0 })),
  })
  assert.equal(isDirtyAfter({ EndpointSpec: ports(80) }), true)
  assert.equal(isDirtyAfter({ EndpointSpec: ports(80, 81) }, { EndpointSpec: ports(80) }), true)
  assert.equal(isDirtyAfter({ EndpointSpec: { Mode: 'dnsrr' } }), true)
  // Spelling out the defaults is not a change.
  const full: EndpointSpec = {
    Mode: 'vip',
    Ports: [{ TargetPort: 80, Protocol: 'tcp', PublishMode: 'ingress' }],
  }
  assert.equal(isDirtyAfter({ EndpointSpec: full }, { EndpointSpec: ports(80) }), false)
})

test('new ports replace a task even if its node satisfies the new placement', () => {
  const TaskTemplate = { ...template, Placement: { Constraints: ['node.id==node1'] } }
  const EndpointSpec = { Ports: [{ TargetPort: 80 }] }
  assert.equal(isDirtyAfter({ TaskTemplate, EndpointSpec }), true)
})

test("a final slash in a mount's target replaces no task", () => {
  const spec = (Target: string) => ({ TaskTemplate: { ContainerSpec: { Mounts: [{ Target }] } } })
  assert.equal(isDirtyAfter(spec('/data'), spec('/data/')), false)
  assert.equal(isDirtyAfter(spec('/data'), spec('data')), true)
})

test('the order of a list counts only where it has an effect', () => {
  const isDirtyIfReversed = (field: string, items: readonly unknown[]) => {
    const spec = (list: typeof items) => ({ TaskTemplate: { ContainerSpec: { [field]: list } } })
    assert.ok(isDirtyAfter(spec(items.slice(1)), spec(items)), field)
    return isDirtyAfter(spec(items.toReversed()), spec(items))
  }
  const files = [{ File: { Name: 'b' } }, { File: { Name: 'a' } }]
  for (const [field, items] of Object.entries({
    Mounts: [{ Target: '/b' }, { Target: '/a' }],
    Env: ['B=1', 'A=1'],
    Ulimits: [{ Name: 'nproc' }, { Name: 'nofile' }],
    Secrets: files,
    Configs: files,
    Groups: ['b', 'a'],
    CapabilityAdd: ['CAP_KILL', 'CAP_CHOWN'],
    CapabilityDrop: ['CAP_KILL', 'CAP_CHOWN'],
  }))
    assert.equal(isDirtyIfReversed(field, items), false, field)
  for (const field of ['Env', 'Args', 'Hosts']) assert.ok(isDirtyIfReversed(field, ['A=1', 'A=2']), field)
  const Ports = [{ TargetPort: 80 }, { TargetPort: 443 }]
  assert.equal(
    isDirtyAfter({ EndpointSpec: { Ports: Ports.toReversed() } }, { EndpointSpec: { Ports } }),
    false,
  )
})
