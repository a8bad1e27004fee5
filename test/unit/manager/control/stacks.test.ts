import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StackPlan, StackSpec } from '../../../../src/manager/control/interface.js'
import { stackHistory } from '../../../../src/manager/control/stack-history.js'
import type { Dependency } from '../../../../src/model/stacks/dependencies.js'
import type { SwarmError } from '../../../../src/model/errors.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aNode, aTask } from '../orchestrator/builders.js'
import { Fixture } from './fixture.js'

const ours = { 'com.docker.stack.namespace': 'shop' }
const data = (text: string) => Buffer.from(text).toString('base64')

function service(name: string, container: object = {}, more: object = {}): ServiceSpec {
  return {
    Name: `shop_${name}`,
    Labels: { ...ours, 'com.docker.stack.image': 'busybox' },
    TaskTemplate: {
      ContainerSpec: { Image: 'busybox:latest', ...container },
      Networks: [{ Target: 'shop_default', Aliases: [name] }],
    },
    ...more,
  }
}

function stack(more: Partial<StackSpec> = {}): StackSpec {
  return {
    networks: [{ Name: 'shop_default', Driver: 'overlay', Labels: ours }],
    configs: [],
    secrets: [],
    services: [service('web')],
    dependencies: [],
    ...more,
  }
}

/** A stack whose service mounts one config. */
function withConfig(text: string): StackSpec {
  const file = { Name: 'conf', UID: '0', GID: '0', Mode: 292 }
  return stack({
    configs: [{ Name: 'shop_conf', Labels: ours, Data: data(text) }],
    services: [service('web', { Configs: [{ File: file, ConfigName: 'shop_conf' }] })],
  })
}

function actions({ changes }: StackPlan): readonly string[] {
  return changes.map(({ kind, name, action }) => `${action} ${kind} ${name}`)
}

test('a stack is created as a whole, and deploying it again changes nothing', async () => {
  const fixture = new Fixture()
  assert.deepEqual(actions(await fixture.deployStack(stack())), [
    'create network shop_default',
    'create service shop_web',
  ])
  const [web] = fixture.store.view.services.list()
  const [network] = fixture.store.view.networks.list()
  assert.equal(web?.spec.TaskTemplate?.Networks?.[0]?.Target, network?.id)
  assert.deepEqual(actions(await fixture.deployStack(stack())), [
    'keep network shop_default',
    'keep service shop_web',
  ])
  assert.equal(fixture.store.view.services.list()[0], web)
})

test('an error leaves nothing of a stack behind', async () => {
  const fixture = new Fixture()
  const services = [service('web'), service('api', {}, { Mode: { Global: {}, Replicated: {} } })]
  await assert.rejects(fixture.deployStack(stack({ services })))
  assert.deepEqual(fixture.store.view.services.list(), [])
  assert.deepEqual(fixture.store.view.networks.list(), [])
})

test('a dry run returns the plan and changes nothing', async () => {
  const fixture = new Fixture()
  const plan = await fixture.deployStack(stack(), { dryRun: true })
  assert.deepEqual(actions(plan), ['create network shop_default', 'create service shop_web'])
  assert.deepEqual(fixture.store.view.services.list(), [])
  const done = await fixture.deployStack(stack(), { basis: plan.basis })
  assert.deepEqual(actions(done), actions(plan))
})

test('a plan is refused once the stack has changed', async () => {
  const fixture = new Fixture()
  await fixture.deployStack(stack())
  const next = stack({ services: [service('web', { Image: 'busybox:latest', Args: ['new'] })] })
  const { basis } = await fixture.deployStack(next, { dryRun: true })
  await fixture.deployStack(stack({ services: [service('web', { Args: ['other'] })] }))
  await assert.rejects(fixture.deployStack(next, { basis }), {
    code: 'Aborted',
    message: 'stack shop has changed since the plan was made',
  })
})

test('a plan stays valid if a replica goes down or comes back', async () => {
  const fixture = new Fixture()
  await fixture.deployStack(stack())
  const whileUp = await fixture.deployStack(stack(), { dryRun: true })
  const ended = aTask(webOf(fixture), { state: TaskState.Failed })
  await fixture.write((tx) => tx.create('tasks', { ...ended, status: { ...ended.status, isStopped: true } }))
  const whileDown = await fixture.deployStack(stack(), { basis: whileUp.basis })
  assert.equal(whileDown.changes.at(-1)?.note, 'starts 1 replica that is down')
  assert.equal(whileDown.basis, whileUp.basis)
})

test('changed data creates another config, and equal data uses the existing one', async () => {
  const fixture = new Fixture()
  const mounted = () =>
    fixture.store.view.services.list()[0]?.spec.TaskTemplate?.ContainerSpec?.Configs?.[0]?.ConfigName
  await fixture.deployStack(withConfig('one'))
  const first = mounted()
  assert.match(first ?? '', /^shop_conf\.[0-9a-f]{8}$/)
  await fixture.deployStack(withConfig('two'))
  assert.notEqual(mounted(), first)
  assert.equal(fixture.store.view.configs.list().length, 2)
  await fixture.deployStack(withConfig('one'))
  assert.equal(mounted(), first)
  assert.equal(fixture.store.view.configs.list().length, 2)
})

test('a stack of docker stack deploy is taken over without a change', async () => {
  const fixture = new Fixture()
  const { networks, configs, services } = withConfig('one')
  for (const spec of networks) await fixture.control.createNetwork({ spec })
  const [config = {}] = configs
  const { id } = await fixture.control.createConfig({ spec: config })
  const [network] = fixture.store.view.networks.list()
  const [spec = {}] = services
  const { ContainerSpec: container, Networks } = spec.TaskTemplate ?? {}
  await fixture.addService({
    ...spec,
    TaskTemplate: {
      // This is the spec after `docker service update --force`, including the image digest.
      ForceUpdate: 3,
      Networks: (Networks ?? []).map((attachment) => ({ ...attachment, Target: network?.id ?? '' })),
      ContainerSpec: {
        ...container,
        Image: `busybox:latest@sha256:${'a'.repeat(64)}`,
        Configs: (container?.Configs ?? []).map((reference) => ({ ...reference, ConfigID: id })),
      },
    },
  })
  assert.deepEqual(actions(await fixture.deployStack(withConfig('one'))), [
    'keep network shop_default',
    'keep config shop_conf',
    'keep service shop_web',
  ])
})

test('a config is removed when no kept revision of a service uses it', async () => {
  const fixture = new Fixture()
  const removed = new Set<string>()
  const names = () => fixture.store.view.configs.list().map(({ spec }) => spec.Name)
  await fixture.deployStack(withConfig('0'))
  const [first = ''] = names()
  for (let number = 1; number <= 12; number++) {
    const { changes } = await fixture.deployStack(withConfig(String(number)))
    for (const { name, action } of changes) if (action === 'remove') removed.add(name)
  }
  assert.ok(removed.has(first))
  const [web] = fixture.store.view.services.list()
  const kept = fixture.store.view.revisions.by('service', web?.id ?? '').map(({ spec }) => spec)
  const used = [...kept, web?.spec].map((spec) => spec?.TaskTemplate?.ContainerSpec?.Configs?.[0]?.ConfigName)
  assert.deepEqual(new Set(names()), new Set(used))
})

test('reordering mounts is not a change, but reordering arguments is', async () => {
  const fixture = new Fixture()
  const [a, b] = ['/a', '/b'].map((Target) => ({ Type: 'volume', Target }))
  await fixture.deployStack(stack({ services: [service('web', { Mounts: [a, b], Args: ['a', 'b'] })] }))
  const change = async (container: object) => {
    const plan = await fixture.deployStack(stack({ services: [service('web', container)] }), { dryRun: true })
    return plan.changes.at(-1)?.action
  }
  assert.equal(await change({ Mounts: [b, a], Args: ['a', 'b'] }), 'keep')
  assert.equal(await change({ Mounts: [a, b], Args: ['b', 'a'] }), 'update')
})

test('objects that a stack no longer has are removed only with prune', async () => {
  const fixture = new Fixture()
  const networks = [...stack().networks, { Name: 'shop_old', Driver: 'overlay', Labels: ours }]
  await fixture.deployStack(stack({ networks, services: [service('web'), service('old')] }))
  assert.deepEqual(actions(await fixture.deployStack(stack())).slice(2), [
    'leave service shop_old',
    'leave network shop_old',
  ])
  assert.deepEqual(actions(await fixture.deployStack(stack(), { prune: true })).slice(2), [
    'remove service shop_old',
    'remove network shop_old',
  ])
  assert.deepEqual(
    fixture.store.view.services.list().map(({ spec }) => spec.Name),
    ['shop_web'],
  )
})

test("prune leaves other stacks' objects, and a secret whose name the user chose", async () => {
  const fixture = new Fixture()
  const Labels = { 'com.docker.stack.namespace': 'blog' }
  const blog = stack({
    networks: [{ Name: 'blog_default', Driver: 'overlay', Labels }],
    configs: [{ Name: 'blog_conf', Labels, Data: data('one') }],
    services: [{ Name: 'blog_web', Labels, TaskTemplate: { ContainerSpec: { Image: 'busybox' } } }],
  })
  await fixture.deployStack(blog, { name: 'blog' })
  const File = { Name: 'token', UID: '0', GID: '0', Mode: 292 }
  const secrets = ['token', 'spare'].map((Name) => ({ Name, Labels: ours, Data: data('one') }))
  const services = [service('web', { Secrets: [{ File, SecretName: 'token' }] })]
  await fixture.deployStack(stack({ secrets, services }))
  const { view } = fixture.store
  assert.deepEqual(actions(await fixture.deployStack(stack({ services }), { prune: true })), [
    'keep network shop_default',
    'keep service shop_web',
  ])
  assert.deepEqual(
    [view.services, view.configs, view.secrets].map((table) => table.list().length),
    [2, 1, 2],
  )
})

const waitsForDb: Dependency = {
  serviceName: 'shop_web',
  dependsOn: 'shop_db',
  condition: 'healthy',
  required: true,
  restart: false,
}

test('only services that a deployment changes wait for others', async () => {
  const fixture = new Fixture()
  const waits = () => fixture.store.view.services.by('name', 'shop_web')[0]?.waitsFor
  const deploy = (web: string, db: string) =>
    fixture.deployStack(
      stack({
        services: [service('web', { Args: [web] }), service('db', { Args: [db] })],
        dependencies: [waitsForDb],
      }),
    )
  await deploy('1', '1')
  assert.equal(waits(), 'waits for shop_db to be healthy')
  await fixture.write((tx) => tx.update('services', webOf(fixture).id, { waitsFor: undefined }))
  await deploy('1', '2')
  assert.equal(waits(), undefined)
  // `docker service update` must help in an emergency, so it does not wait either.
  const web = webOf(fixture)
  await fixture.update(web, { ...web.spec, Mode: { Replicated: { Replicas: 2 } } })
  assert.equal(waits(), undefined)
  await deploy('2', '2')
  assert.equal(waits(), 'waits for shop_db to be healthy')
  assert.deepEqual(webOf(fixture).dependsOn, [waitsForDb])

  const { spec } = webOf(fixture)
  await fixture.update(webOf(fixture), { ...spec, Mode: { Replicated: { Replicas: 3 } } })
  assert.equal(waits(), 'waits for shop_db to be healthy')
  const forced = { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }
  await fixture.update(webOf(fixture), forced)
  assert.equal(waits(), undefined)
})

function webOf(fixture: Fixture) {
  const [web] = fixture.store.view.services.by('name', 'shop_web')
  assert.ok(web)
  return web
}

test('a deployment that changes the mode of a service names the remedy', async () => {
  const fixture = new Fixture()
  await fixture.deployStack(stack())
  const asJob = stack({ services: [service('web', {}, { Mode: { ReplicatedJob: {} } })] })
  await assert.rejects(fixture.deployStack(asJob), {
    code: 'InvalidArgument',
    message:
      "service shop_web: its mode cannot change from replicated to replicated-job: run 'skep down shop_web', and deploy again",
  })
  await fixture.control.removeService({ id: 'shop_web' })
  assert.equal(actions(await fixture.deployStack(asJob)).at(-1), 'create service shop_web')
})

test('dependencies that would keep a service waiting forever are refused', async () => {
  const fixture = new Fixture()
  const refuses = async (dependencies: readonly Dependency[], message: string) => {
    const services = [service('web'), service('db')]
    await assert.rejects(fixture.deployStack(stack({ services, dependencies })), {
      code: 'InvalidArgument',
      message,
    })
  }
  await refuses(
    [{ ...waitsForDb, dependsOn: 'shop_cache' }],
    'service shop_web depends on shop_cache, which does not exist',
  )
  await refuses(
    [waitsForDb, { ...waitsForDb, serviceName: 'shop_db', dependsOn: 'shop_web' }],
    'services depend on each other: shop_web -> shop_db -> shop_web',
  )
  await refuses(
    [{ ...waitsForDb, condition: 'completed' }],
    'service shop_web waits for shop_db to complete, but shop_db restarts whenever it ends: set its restart policy to "no" or "on-failure"',
  )
})

test('a stack rolls back to an earlier deployment with its services, networks and configs', async () => {
  const fixture = new Fixture()
  const networks = [...stack().networks, { Name: 'shop_back', Driver: 'overlay', Labels: ours }]
  const attached = service('old')
  const old = { ...attached, TaskTemplate: { ...attached.TaskTemplate, Networks: [{ Target: 'shop_back' }] } }
  const first = withConfig('one')
  await fixture.deployStack(
    {
      ...first,
      networks,
      services: [...first.services, old],
      dependencies: [{ ...waitsForDb, dependsOn: 'shop_old' }],
    },
    { author: 'ann' },
  )
  const before = stackHistory(fixture.store.view, 'shop')
  const second = withConfig('two')
  await fixture.deployStack(
    { ...second, services: [...second.services, service('new')] },
    { prune: true, author: 'ben' },
  )

  const history = stackHistory(fixture.store.view, 'shop')
  assert.deepEqual(
    history.map(({ number, author }) => [number, author]),
    [
      [1, 'ann'],
      [2, 'ben'],
    ],
  )
  const [target] = history
  assert.ok(target)
  const plan = await fixture.deployStack({ ...target, configs: [], secrets: [] }, { prune: true })
  assert.deepEqual(actions(plan), [
    'create network shop_back',
    'keep network shop_default',
    'create service shop_old',
    'update service shop_web',
    'remove service shop_new',
  ])
  const [restored] = stackHistory(fixture.store.view, 'shop').slice(-1)
  assert.deepEqual(restored?.services, before[0]?.services)
  assert.deepEqual(webOf(fixture).dependsOn, [{ ...waitsForDb, dependsOn: 'shop_old' }])
})

test("a stack's history includes changes made outside deployments, and is deleted with its last service", async () => {
  const fixture = new Fixture()
  const numbers = () => stackHistory(fixture.store.view, 'shop').map(({ number }) => number)
  await fixture.deployStack(stack())
  const web = webOf(fixture)
  await fixture.update(web, { ...web.spec, Mode: { Replicated: { Replicas: 2 } } })
  assert.deepEqual(numbers(), [1, 2])
  await fixture.deployStack(stack())
  assert.deepEqual(numbers(), [1, 2, 3])
  await fixture.control.removeService({ id: 'shop_web' })
  assert.deepEqual(numbers(), [])
})

test('each service gets the credentials for its registry, and new credentials replace no tasks', async () => {
  const fixture = new Fixture()
  const services = [service('web', { Image: 'example.com/web' }), service('db')]
  const loginOf = (name: string) => fixture.store.view.services.by('name', name)[0]?.registryAuth
  await fixture.deployStack(stack({ services }), { registryAuths: { 'example.com': 'one' } })
  assert.deepEqual([loginOf('shop_web'), loginOf('shop_db')], ['one', undefined])
  const plan = await fixture.deployStack(stack({ services }), { registryAuths: { 'example.com': 'two' } })
  assert.ok(actions(plan).includes('keep service shop_web'))
  assert.equal(loginOf('shop_web'), 'two')
})

test('a deployment of the same spec clears the status of a failed update', async () => {
  const fixture = new Fixture()
  await fixture.deployStack(stack())
  for (const state of ['paused', 'rollback_completed'] as const) {
    const { id } = webOf(fixture)
    await fixture.write((tx) => tx.update('services', id, { updateStatus: { state, message: '' } }))
    await fixture.deployStack(stack())
    assert.equal(webOf(fixture).updateStatus?.state, state === 'paused' ? 'updating' : undefined)
  }
})

const withWeb = (container: object, more: object = {}) =>
  stack({ services: [service('web', container, more)] })

test('the image in the file overrides one set by docker service update', async () => {
  const fixture = new Fixture()
  await fixture.deployStack(stack())
  const { spec } = webOf(fixture)
  const other = { ...spec.TaskTemplate, ContainerSpec: { Image: 'busybox:other' } }
  await fixture.update(webOf(fixture), { ...spec, TaskTemplate: other })
  const { changes } = await fixture.deployStack(stack())
  assert.equal(webOf(fixture).spec.TaskTemplate?.ContainerSpec?.Image, 'busybox:latest')
  assert.equal(changes.at(-1)?.revision, 3)
})

function onPlatform(Image: string, Architecture?: string): StackSpec {
  const Placement = Architecture === undefined ? {} : { Platforms: [{ OS: 'linux', Architecture }] }
  return withWeb({}, { TaskTemplate: { ContainerSpec: { Image }, Placement } })
}

test('a platform is removed when the file no longer lists it', async () => {
  for (const image of ['busybox:latest', `busybox:latest@sha256:${'a'.repeat(64)}`]) {
    const fixture = new Fixture()
    await fixture.deployStack(onPlatform(image, 'arm64'))
    await fixture.deployStack(onPlatform(image))
    assert.equal(webOf(fixture).spec.TaskTemplate?.Placement?.Platforms, undefined)
  }
})

test('new platforms replace the tasks only if they exclude a node that runs one', async () => {
  const fixture = new Fixture()
  const {
    networks,
    services: [created = {}],
  } = onPlatform('busybox:latest')
  for (const spec of networks) await fixture.control.createNetwork({ spec })
  await fixture.addService(created)
  await fixture.write((tx) => {
    tx.create('nodes', aNode('intel', { description: { Platform: { OS: 'linux', Architecture: 'x86_64' } } }))
    tx.create('tasks', aTask(webOf(fixture), { nodeId: 'intel' }))
  })
  const keepsTasks = async (architecture: string) =>
    (await fixture.deployStack(onPlatform('busybox:latest', architecture))).changes.at(-1)?.keepsTasks
  assert.equal(await keepsTasks('amd64'), true)
  assert.equal(await keepsTasks('arm64'), undefined)
})

test('a network gets new labels or becomes attachable, and any other change is refused', async () => {
  const fixture = new Fixture()
  const withNetwork = (more: object) => stack({ networks: [{ Name: 'shop_default', Labels: ours, ...more }] })
  await fixture.deployStack(stack())
  await assert.rejects(fixture.deployStack(withNetwork({ Internal: true })), {
    message: /^network shop_default cannot change \(internal: false -> true\): give it a new `name`/,
  })
  await assert.rejects(fixture.deployStack(withNetwork({ Ingress: true })), /\(ingress: false -> true\)/)
  for (const more of [{ Options: { encrypted: '' } }, { IPAM: { Config: [{ Subnet: '10.9.0.0/24' }] } }])
    await assert.rejects(fixture.deployStack(withNetwork(more)), { code: 'FailedPrecondition' })
  const plan = await fixture.deployStack(
    withNetwork({ IPAM: { Driver: 'default' }, Labels: { ...ours, a: 'b' } }),
  )
  assert.equal(actions(plan)[0], 'update network shop_default')
  assert.equal(fixture.store.view.networks.list()[0]?.spec.Labels?.['a'], 'b')
  for (const Attachable of [true, false]) {
    await fixture.deployStack(withNetwork({ Attachable }))
    assert.equal(fixture.store.view.networks.list()[0]?.spec.Attachable, Attachable)
  }
})

test('the options of a volume cannot change', async () => {
  const fixture = new Fixture()
  const withVolume = (Source: string, o: string) => {
    const VolumeOptions = { Labels: ours, DriverConfig: { Options: { o } } }
    return withWeb({ Mounts: [{ Type: 'volume', Source, Target: '/d', VolumeOptions }] })
  }
  await fixture.deployStack(withVolume('shop_data', 'addr=a'))
  await fixture.deployStack(withVolume('shop_data', 'addr=a'))
  await assert.rejects(fixture.deployStack(withVolume('shop_data', 'addr=b')), {
    message: /^volume shop_data cannot get another driver or other driver_opts: /,
  })
  await fixture.deployStack(withVolume('shop_data2', 'addr=b'))
})

test('a secret gets new labels, and new data only under a new name', async () => {
  const fixture = new Fixture()
  const withSecret = (text: string, more: object = {}) =>
    stack({ secrets: [{ Name: 'token', Labels: { ...ours, ...more }, Data: data(text) }] })
  await fixture.deployStack(withSecret('one'))
  assert.equal(actions(await fixture.deployStack(withSecret('one', { a: 'b' })))[1], 'update secret token')
  assert.equal(fixture.store.view.secrets.list()[0]?.spec.Labels?.['a'], 'b')
  await assert.rejects(fixture.deployStack(withSecret('two')), {
    message: /^secret token already exists with other data/,
  })
})

test('a rollback gets the data that a config had before `docker stack deploy` replaced it', async () => {
  const fixture = new Fixture()
  const spec = { Name: 'shop_conf', Labels: ours, Data: data('one') }
  const { id } = await fixture.control.createConfig({ spec })
  await fixture.deployStack(withConfig('one'))
  const { services } = stackHistory(fixture.store.view, 'shop')[0] ?? assert.fail()
  const { version } = fixture.get('configs', id)
  await fixture.control.updateConfig({ id, version, spec: { ...spec, Data: data('two') } })
  const mountedData = () => {
    const { Configs = [] } = fixture.store.view.services.list()[0]?.spec.TaskTemplate?.ContainerSpec ?? {}
    return Configs.map(({ ConfigID = '' }) => fixture.get('configs', ConfigID).spec.Data)
  }
  await fixture.deployStack(stack({ services }))
  assert.deepEqual(mountedData(), [data('two')])
  await fixture.deployStack(stack({ services }), { rollbackTo: 1 })
  assert.deepEqual(mountedData(), [data('one')])
})

test('ports are checked in the final state of the stack', async () => {
  const fixture = new Fixture()
  await fixture.addIngress()
  const publishing = (ports: Readonly<Record<string, number>>) =>
    stack({
      services: Object.entries(ports).map(([name, PublishedPort]) =>
        service(name, {}, { EndpointSpec: { Ports: [{ PublishedPort, TargetPort: 80 }] } }),
      ),
    })
  await fixture.deployStack(publishing({ old: 80 }))
  await assert.rejects(fixture.deployStack(publishing({ web: 80 })), ({ message, details }: SwarmError) => {
    const { text, ...facts } = details
    assert.match(message, /^service shop_web: .* port '80' is already in use by service 'shop_old'/)
    assert.equal(message, `service shop_web: ${text}`)
    assert.deepEqual(facts, {
      reason: 'port-in-use',
      kind: 'service',
      name: 'shop_web',
      field: 'EndpointSpec.Ports',
    })
    return true
  })
  await fixture.deployStack(publishing({ web: 80, api: 81 }), { prune: true })
  await assert.rejects(fixture.deployStack(publishing({ web: 81, api: 81 })), { code: 'InvalidArgument' })
})

test('a stack does not take over objects of another stack, or objects outside any stack', async () => {
  const fixture = new Fixture()
  const objects = (owner: string) => {
    const Labels = { 'com.docker.stack.namespace': owner }
    const named = (Name: string, container: object = {}) => ({
      Name,
      Labels,
      TaskTemplate: { ContainerSpec: { Image: 'busybox', ...container } },
    })
    const mount = { Type: 'volume', Source: 'shop_db_data', Target: '/d', VolumeOptions: { Labels } }
    return {
      service: { services: [named('shop_db_main')] },
      network: { networks: [{ Name: 'shop_db_net', Labels }] },
      volume: { services: [named(`${owner}_files`, { Mounts: [mount] })] },
      config: { configs: [{ Name: 'conf', Labels, Data: data('a') }] },
    }
  }
  const only = (some: Partial<StackSpec>) => stack({ networks: [], services: [], ...some })
  for (const some of Object.values(objects('shop'))) await fixture.deployStack(only(some))
  for (const [kind, some] of Object.entries(objects('shop_db'))) {
    await assert.rejects(fixture.deployStack(only(some), { name: 'shop_db' }), {
      code: 'AlreadyExists',
      message: new RegExp(`^${kind} \\w+ already exists and belongs to stack shop: `),
    })
  }
  await fixture.addService({ Name: 'shop_web', TaskTemplate: { ContainerSpec: { Image: 'busybox' } } })
  await assert.rejects(fixture.deployStack(stack()), {
    message: /^service shop_web already exists and belongs to no stack/,
  })
  await assert.rejects(fixture.deployStack(stack(), { name: 'other' }), { message: /needs the label/ })
})

test('stacks share a network that they give the same name, and the plan says so', async () => {
  const fixture = new Fixture()
  await fixture.control.createNetwork({ spec: { Name: 'proxy' } })
  const { changes } = await fixture.deployStack(
    stack({ networks: [{ Name: 'proxy', Labels: ours }], services: [] }),
  )
  assert.deepEqual(changes, [
    { kind: 'network', name: 'proxy', action: 'keep', note: 'shared: it belongs to no stack' },
  ])
})

test('prune leaves a network that a standalone container uses', async () => {
  const fixture = new Fixture()
  await fixture.deployStack(stack({ networks: [...stack().networks, { Name: 'shop_old', Labels: ours }] }))
  const networkId = fixture.store.view.networks.by('name', 'shop_old')[0]?.id ?? ''
  const { serviceId: _, ...task } = aTask(webOf(fixture), {
    id: 'attachment',
    desiredState: TaskState.Running,
    networks: [{ networkId, addresses: [], aliases: [] }],
  })
  await fixture.write((tx) => tx.create('tasks', task))
  const { changes } = await fixture.deployStack(stack(), { prune: true })
  assert.equal(
    changes.at(-1)?.note,
    `not removed yet: network ${networkId} is in use by a task outside the stack`,
  )
  assert.ok(fixture.store.view.networks.get(networkId))
})

test('an identical deployment that joins a running one leaves its author and message', async () => {
  const fixture = new Fixture()
  await fixture.deployStack(withConfig('one'), { author: 'ann', message: 'fix the cart' })
  await fixture.deployStack(withConfig('one'), { author: 'ci', message: 'nightly' })
  const [{ attempt } = {}] = stackHistory(fixture.store.view, 'shop')
  assert.deepEqual([attempt?.author, attempt?.message], ['ann', 'fix the cart'])
})
