import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findLocalNetworks } from '../../../../src/manager/control/services/resolve-networks.js'
import { Fixture, aSpec } from './fixture.js'

test('a minimal service is stored as Docker shows it', async () => {
  const fixture = new Fixture()
  const service = await fixture.addService({
    Name: 'demo',
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
  })
  assert.equal(
    JSON.stringify(service.spec),
    '{"Name":"demo","Labels":{},"TaskTemplate":{"ContainerSpec":{"Image":"busybox:latest","Isolation":"default"},"ForceUpdate":0,"Runtime":"container"},"Mode":{"Replicated":{"Replicas":1}}}',
  )
  assert.match(service.id, /^[0-9a-z]{25}$/)
  assert.equal(service.specVersion, 0)
  assert.equal(service.jobStatus, undefined)
  assert.equal(service.createdAtMs, fixture.env.nowMs())
})

test('missing fields get defaults, and empty ones are kept', async () => {
  const fixture = new Fixture()
  await fixture.addIngress()
  const { spec } = await fixture.addService(
    aSpec(
      {
        UpdateConfig: { Delay: 0 },
        EndpointSpec: { Ports: [{ TargetPort: 81, Protocol: 'zz', PublishMode: 'yy' }] },
      },
      { Init: false, DNSConfig: {}, TTY: false, Env: [], Mounts: [{ Target: '/a', Source: '/b' }] },
      { Resources: { Limits: {} }, Placement: {}, RestartPolicy: { Delay: 0 } },
    ),
  )
  assert.deepEqual(spec.TaskTemplate, {
    ContainerSpec: {
      Image: 'busybox',
      Init: false,
      Mounts: [{ Type: 'bind', Source: '/b', Target: '/a' }],
      DNSConfig: {},
      Isolation: 'default',
    },
    Resources: { Limits: {} },
    RestartPolicy: { Condition: 'any', Delay: 0, MaxAttempts: 0 },
    Placement: {},
    ForceUpdate: 0,
    Runtime: 'container',
  })
  assert.deepEqual(spec.UpdateConfig, {
    Parallelism: 0,
    FailureAction: 'pause',
    MaxFailureRatio: 0,
    Order: 'stop-first',
  })
  assert.deepEqual(spec.EndpointSpec, {
    Mode: 'vip',
    Ports: [{ Protocol: 'tcp', TargetPort: 81, PublishMode: 'ingress' }],
  })
})

test('modes get default numbers of replicas and completions', async () => {
  const fixture = new Fixture()
  const modeOf = async (Name: string, Mode: object) =>
    (await fixture.addService(aSpec({ Name, Mode }))).spec.Mode
  assert.deepEqual(await modeOf('a', { Replicated: {} }), { Replicated: { Replicas: 1 } })
  assert.deepEqual(await modeOf('b', { Replicated: { Replicas: 0 } }), { Replicated: { Replicas: 0 } })
  assert.deepEqual(await modeOf('c', { ReplicatedJob: {} }), {
    ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 },
  })
  assert.deepEqual(await modeOf('d', { ReplicatedJob: { MaxConcurrent: 3 } }), {
    ReplicatedJob: { MaxConcurrent: 3, TotalCompletions: 3 },
  })
  assert.deepEqual(await modeOf('e', { Global: {} }), { Global: {} })
})

test('a job starts at iteration 0', async () => {
  const fixture = new Fixture()
  const { jobStatus } = await fixture.addService(aSpec({ Mode: { GlobalJob: {} } }))
  assert.deepEqual(jobStatus, { iteration: 0, lastExecutionMs: fixture.env.nowMs() })
})

test('a service without a name gets a unique one', async () => {
  const fixture = new Fixture()
  const names = new Set<string>()
  for (let i = 0; i < 50; i++) {
    const { spec } = await fixture.addService({ TaskTemplate: { ContainerSpec: { Image: 'busybox' } } })
    assert.match(spec.Name, /^[a-z]+_[a-z]+\d*$/)
    names.add(spec.Name)
  }
  assert.equal(names.size, 50)
})

test('networks by name or prefix become IDs', async () => {
  const fixture = new Fixture()
  const { id } = await fixture.control.createNetwork({ spec: { Name: 'back' } })
  const { spec } = await fixture.addService(aSpec({}, {}, { Networks: [{ Target: 'back', Aliases: ['x'] }] }))
  assert.deepEqual(spec.TaskTemplate?.Networks, [{ Target: id, Aliases: ['x'] }])
  const old = await fixture.addService(aSpec({ Name: 'old', Networks: [{ Target: id.slice(0, 8) }] }))
  assert.deepEqual(old.spec.Networks, [{ Target: id }])
})

test('references to existing objects are accepted, and credentials stay out of the spec', async () => {
  const fixture = new Fixture()
  const { id: secretId } = await fixture.control.createSecret({ spec: { Name: 's', Data: 'YQ==' } })
  const service = await fixture.addService(
    aSpec(
      {},
      {
        Secrets: [{ SecretID: secretId, SecretName: 's', File: { Name: 's', UID: '0', GID: '0', Mode: 0 } }],
      },
    ),
    'token',
  )
  assert.equal(service.registryAuth, 'token')
  assert.doesNotMatch(JSON.stringify(service.spec), /token/)
})

test('empty options of a bind mount are dropped', async () => {
  const fixture = new Fixture()
  const optionsOf = async (Name: string, BindOptions: object) => {
    const mount = { Type: 'bind', Source: '/a', Target: '/b', Consistency: 'cached', BindOptions }
    const { spec } = await fixture.addService(aSpec({ Name }, { Mounts: [mount] }))
    return spec.TaskTemplate?.ContainerSpec?.Mounts?.[0]
  }
  const mount = { Type: 'bind', Source: '/a', Target: '/b' }
  assert.deepEqual(await optionsOf('a', {}), mount)
  assert.deepEqual(await optionsOf('b', { NonRecursive: true }), {
    ...mount,
    BindOptions: { Propagation: 'rprivate', NonRecursive: true },
  })
  assert.deepEqual(await optionsOf('c', { Propagation: 'RShared' }), {
    ...mount,
    BindOptions: { Propagation: 'rshared' },
  })
})

test('options of other runtimes, and empty placement preferences, are dropped', async () => {
  const fixture = new Fixture()
  const { spec } = await fixture.addService(
    aSpec({}, {}, { PluginSpec: { name: 'x' }, NetworkAttachmentSpec: {}, Placement: { Preferences: [{}] } }),
  )
  assert.deepEqual(Object.keys(spec.TaskTemplate ?? {}), [
    'ContainerSpec',
    'Placement',
    'ForceUpdate',
    'Runtime',
  ])
  assert.deepEqual(spec.TaskTemplate?.Placement, {})
})

test('port 65535 can be published', async () => {
  const port = { Protocol: 'tcp', TargetPort: 65535, PublishedPort: 65535, PublishMode: 'host' } as const
  const { spec } = await new Fixture().addService(aSpec({ EndpointSpec: { Ports: [port] } }))
  assert.deepEqual(spec.EndpointSpec?.Ports, [port])
})

test('values exactly at the limits are accepted', async () => {
  const fixture = new Fixture()
  const ms = 1e6
  const amounts = { NanoCPUs: 1e6, MemoryBytes: 4 * 1024 * 1024 }
  const GenericResources = [
    { DiscreteResourceSpec: { Kind: 'ssd', Value: 0 } },
    { NamedResourceSpec: { Kind: 'gpu', Value: 'a' } },
  ]
  const rules = { Delay: 0, Monitor: 0, MaxFailureRatio: 1 }
  const { spec } = await fixture.addService(
    aSpec(
      {
        Name: 'a'.repeat(63),
        UpdateConfig: rules,
        RollbackConfig: rules,
        Mode: { Replicated: { Replicas: 0 } },
      },
      { Healthcheck: { Interval: ms, Timeout: ms, StartPeriod: ms, StartInterval: ms, Retries: 0 } },
      {
        Resources: { SwapBytes: 5, Limits: amounts, Reservations: { ...amounts, GenericResources } },
        RestartPolicy: { Delay: 0, Window: 0 },
      },
    ),
  )
  assert.deepEqual(spec.TaskTemplate?.Resources?.Limits, amounts)
  const job = { ReplicatedJob: { MaxConcurrent: 0, TotalCompletions: 0 } }
  assert.deepEqual((await fixture.addService(aSpec({ Name: 'job', Mode: job }))).spec.Mode, job)
})

test("a spec's networks that the swarm lacks are looked up on this host", async () => {
  const fixture = new Fixture()
  await fixture.control.createNetwork({ spec: { Name: 'shared' } })
  const context = {
    store: fixture.store,
    findLocalNetwork: (name: string) => Promise.resolve(name === 'gone' ? undefined : `local ${name}`),
  }
  const networks = (...names: string[]) => names.map((Target) => ({ Target }))
  const spec = aSpec({ Networks: networks('old') }, {}, { Networks: networks('shared', 'bridge', 'gone') })
  assert.deepEqual(await findLocalNetworks(context, spec), { bridge: 'local bridge', old: 'local old' })
  assert.deepEqual(await findLocalNetworks(context, {}), {})
})
