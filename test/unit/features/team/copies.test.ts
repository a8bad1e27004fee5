import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildDeployment } from '../../../../src/features/team/copies/deployed.js'
import { matchVolumes } from '../../../../src/features/team/copies/match-volumes.js'
import { expireStackCopy, forgetStackCopy } from '../../../../src/features/team/copies/writes.js'
import { listVariables } from '../../../../src/manager/policy/variables.js'
import { planStackCopy } from '../../../../src/features/team/copies/plan.js'
import { adaptToStackCopy } from '../../../../src/features/team/copies/seal.js'
import { teamOnManager } from '../../../../src/features/team/manager/index.js'
import { AccessControl, authorizingControl } from '../../../../src/manager/access/index.js'
import type { Control, StackSpec } from '../../../../src/manager/control/interface.js'
import { wrongState } from '../../../../src/model/errors.js'
import type { StackCopyTerms } from '../../../../src/model/objects.js'
import type { ContainerSpec, ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { volumeCalls } from '../../../../src/wire/calls/volume-calls.js'
import type { Callee } from '../../../../src/wire/rpc/index.js'
import { aTask } from '../../../lib/fakes/builders.js'
import { Fixture } from '../../manager/control/fixture.js'

const parts = [teamOnManager]
const caller = { name: 'ci', from: '', fingerprint: 'key' }
const sealed = { original: 'shop', isSealed: true }

type Parts = ServiceSpec & { readonly container?: ContainerSpec }

function aService(
  stack: string,
  key: string,
  { container, Labels, TaskTemplate, ...more }: Parts = {},
): ServiceSpec {
  return {
    Name: `${stack}_${key}`,
    Labels: { [stackLabel]: stack, ...Labels },
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: {
      ContainerSpec: { Image: 'app:1', ...container },
      Networks: [{ Target: `${stack}_default` }],
      ...TaskTemplate,
    },
    ...more,
  }
}

function aStack(name: string, services: Readonly<Record<string, Parts>>): StackSpec {
  return {
    services: Object.entries(services).map(([key, service]) => aService(name, key, service)),
    networks: [
      { Name: `${name}_default`, Driver: 'overlay', Attachable: true, Labels: { [stackLabel]: name } },
    ],
    configs: [],
    secrets: [],
    dependencies: [],
  }
}

const volume = (Source: string, Target = '/data') => ({ Type: 'volume', Source, Target })
const bind = (Source: string, ReadOnly = false) => ({ Type: 'bind', Source, Target: '/host', ReadOnly })
const mounting = (...Mounts: NonNullable<ContainerSpec['Mounts']>): Parts => ({ container: { Mounts } })
const site = (routes: string): Parts => ({ Labels: { 'skep.http': routes } })

/** A swarm with the stack `shop`, which the user `ci` may deploy. */
class Swarm extends Fixture {
  readonly access = new AccessControl(this.env, this.store.view, (from) =>
    authorizingControl(this.env, this.store, { parts }, from),
  )
  readonly ci = this.access.controlAs(caller)

  static async open(...grants: string[]): Promise<Swarm> {
    const swarm = new Swarm({ parts })
    await swarm.addCluster({ clusterVersion: 4 })
    await swarm.addIngress()
    await swarm.write((tx) => {
      tx.create('users', {
        id: 'ci',
        role: 'deploy',
        stacks: ['shop'],
        expiresAtMs: Date.UTC(2100, 0),
        fingerprint: 'key',
      })
      tx.create('stacks', { id: 'shop', grants, images: [] })
    })
    const db = { container: { Image: `db:1@sha256:${'1'.repeat(64)}`, Mounts: [volume('shop_data')] } }
    await swarm.deploy(
      'shop',
      aStack('shop', { db, web: site('shop.test:80'), files: mounting(bind('/srv/uploads')) }),
    )
    return swarm
  }

  /** Makes a copy, and skips its restore. */
  async copy(name = 'staging', terms: StackCopyTerms = sealed, control = this.control): Promise<void> {
    await control.createStackCopy({ name, ...terms, restores: [], replace: true })
    await this.write((tx) => tx.update('stackCopies', name, { state: 'ready' }))
  }

  /** Deploys as the routes do. With `asCopy`, it only plans. */
  async deploy(name: string, sent: StackSpec, control: Control = this.control, asCopy?: StackCopyTerms) {
    const { stack = sent } = adaptToStackCopy(this.store.view, name, sent, asCopy) ?? {}
    return control.deployStack({ name, stack, prune: true, dryRun: asCopy !== undefined, asCopy })
  }

  named(name: string) {
    return this.store.view.services.by('name', name)[0] ?? assert.fail(`no service ${name}`)
  }
}

const production: Readonly<Record<string, Parts>> = {
  db: {
    Labels: {
      'skep.backup': '@daily',
      'skep.backup.mode': 'pause',
      'skep.failover': '5m',
      'skep.container-name': 'postgres',
    },
    container: {
      Image: `db:1@sha256:${'2'.repeat(64)}`,
      Mounts: [volume('staging_data'), bind('/etc/localtime')],
    },
    EndpointSpec: { Ports: [{ TargetPort: 5432, PublishedPort: 5432 }] },
  },
  web: {
    Labels: {
      'skep.http': 'Shop.test:80, shop.test/api:81,other.test:80',
      'traefik.enable': 'true',
      'skep.anti-affinity': 'tier=web',
    },
    TaskTemplate: { LogDriver: { Name: 'gelf' } },
  },
  invoices: {
    Mode: { ReplicatedJob: {} },
    Labels: { 'skep.cron': '* * * * *', 'skep.cron.overlap': 'skip' },
  },
  tool: { TaskTemplate: { Networks: [] } },
}

test("the original's file deploys as a sealed copy, and again without a change", async () => {
  const swarm = await Swarm.open()
  await swarm.copy()
  await swarm.deploy('staging', aStack('staging', production))

  const [network = assert.fail()] = swarm.store.view.networks.by('stack', 'staging')
  assert.deepEqual([network.spec.Internal, network.spec.Attachable ?? false], [true, false])
  assert.equal(swarm.named('staging_tool').spec.TaskTemplate?.Networks?.[0]?.Target, network.id)
  const { spec: db } = swarm.named('staging_db')
  assert.deepEqual(db.Labels, { [stackLabel]: 'staging', 'skep.container-name': 'staging-db-1' })
  assert.deepEqual(db.TaskTemplate?.Networks?.[0]?.Aliases, ['postgres'])
  assert.equal(db.EndpointSpec?.Ports, undefined)
  assert.equal(
    db.TaskTemplate?.ContainerSpec?.Image,
    swarm.named('shop_db').spec.TaskTemplate?.ContainerSpec?.Image,
  )
  const { spec: web } = swarm.named('staging_web')
  assert.deepEqual(web.Labels, {
    [stackLabel]: 'staging',
    'skep.http': 'staging.Shop.test:80, staging.shop.test/api:81,other.test:80',
    'skep.http.auth': `secret:${swarm.store.view.secrets.by('stack', 'staging')[0]?.spec.Name}`,
  })
  assert.equal(web.TaskTemplate?.LogDriver, undefined)
  const invoices = swarm.named('staging_invoices')
  assert.deepEqual(invoices.spec.Labels, { [stackLabel]: 'staging' })
  assert.notEqual(invoices.cron, undefined, 'an ordinary job would run at once')

  const { db: _newImage, ...others } = production
  const { changes } = await swarm.deploy('staging', {
    ...aStack('staging', others),
    untouched: ['staging_db'],
  })
  assert.deepEqual(
    changes.filter(({ action }) => action !== 'keep'),
    [],
  )
})

test("a copy without the seal keeps its ports and schedules, but not the original's host name", async () => {
  const swarm = await Swarm.open()
  await swarm.copy('staging', { original: 'shop', isSealed: false })
  await swarm.deploy('staging', aStack('staging', production))
  assert.equal(swarm.named('staging_db').spec.EndpointSpec?.Ports?.length, 1)
  assert.equal(swarm.named('staging_invoices').spec.Labels?.['skep.cron'], '* * * * *')
  assert.match(swarm.named('staging_web').spec.Labels?.['skep.http'] ?? '', /^staging\./)
  assert.equal(swarm.named('staging_web').spec.Labels?.['skep.http.auth'], undefined)
})

const reachingOriginal: readonly (readonly [Parts, RegExp])[] = [
  [mounting(bind('/srv/anything')), /cannot write to \/srv\/anything/],
  [mounting(bind('/srv', true)), /to which shop writes/],
  [mounting(bind('/srv/../var/run/postgresql', true)), /leads to the host/],
  [mounting(bind('/home/ann/docker.sock', true)), /leads to the host/],
  [mounting({ ...volume('shop_data'), ReadOnly: true }), /cannot mount volume shop_data/],
  [mounting(volume('{{"shop"}}_data')), /not its own/],
  [
    mounting({ ...volume('staging_nfs'), VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }),
    /driver_opts/,
  ],
  [{ TaskTemplate: { Networks: [{ Target: 'shop_default' }] } }, /cannot join network shop_default/],
  [{ Labels: { 'skep.pid': 'host' } }, /opens the host/],
  [{ Labels: { 'skep.devices': '/dev/sda' } }, /opens the host/],
  [{ Labels: { 'skep.pid': 'external:shop_db' } }, /joins shop_db/],
  [{ Labels: { 'skep.anti-affinity': 'shop_db' } }, /affects other stacks/],
  [{ container: { Labels: { 'traefik.enable': 'true' } } }, /affects other stacks/],
  [site('shop.test/new:80'), /belongs to shop/],
]
const waysOut: readonly (readonly [Parts, RegExp])[] = [
  [{ EndpointSpec: { Ports: [{ TargetPort: 80, PublishMode: 'host' }] } }, /publish a port/],
  [{ TaskTemplate: { Networks: [] } }, /default network/],
  [{ TaskTemplate: { Networks: [{ Target: 'staging_open' }] } }, /attachable or not internal/],
  [{ TaskTemplate: { LogDriver: { Name: 'syslog' } } }, /send its logs/],
  [{ container: { CapabilityAdd: ['NET_ADMIN'] } }, /capability NET_ADMIN/],
  [{ Labels: { 'skep.backup': '@daily' } }, /on a schedule/],
  [site('other.test:80'), /without a password/],
]

for (const isSealed of [true, false])
  test(`no client gives a copy ${isSealed ? 'a way out, or' : 'without the seal'} a way to the original`, async () => {
    const swarm = await Swarm.open()
    await swarm.copy('staging', { original: 'shop', isSealed })
    await swarm.deploy('staging', aStack('staging', { web: {} }))
    await swarm.control.createNetwork({ spec: { Name: 'staging_open', Labels: { [stackLabel]: 'staging' } } })
    const update = (service: Parts) =>
      swarm.update(swarm.named('staging_web'), aService('staging', 'web', service))
    for (const [service, refusal] of [...reachingOriginal, ...(isSealed ? waysOut : [])]) {
      await assert.rejects(update(service), refusal)
      await assert.rejects(swarm.addService(aService('staging', 'new', service)), refusal)
    }
    for (const [service] of isSealed ? [] : waysOut) await update(service)
    await update(mounting(bind('/etc/ssl', true), volume('')))
  })

test('no service leaves a copy, enters it or joins it from outside', async () => {
  const swarm = await Swarm.open()
  await swarm.copy()
  await swarm.deploy('staging', aStack('staging', { web: {} }))
  const [inside, outside] = [swarm.named('staging_web'), swarm.named('shop_db')]
  await assert.rejects(swarm.update(inside, { ...inside.spec, Labels: {} }), /no service can leave or enter/)
  await assert.rejects(
    swarm.update(outside, { ...outside.spec, Labels: { [stackLabel]: 'staging' } }),
    /leave or enter/,
  )
  const bridge = aService('shop', 'bridge', { TaskTemplate: { Networks: [{ Target: 'staging_default' }] } })
  await assert.rejects(swarm.addService(bridge), /belongs to a sealed copy/)
  for (const source of ['staging_data', '{{.Service.Name}}']) {
    const neighbour = aStack('staging_eu', { db: mounting(volume(source)) })
    await assert.rejects(swarm.deploy('staging_eu', neighbour), /a copy that deletes its volumes/)
  }
})

test('a copy keeps its seal and leaves the host names alone after both stacks were removed', async () => {
  const swarm = await Swarm.open()
  await swarm.copy()
  for (const name of ['shop', 'staging'])
    await swarm.control.removeStack({ name, dryRun: false, withVolumes: false })
  await swarm.deploy('staging', aStack('staging', { web: site('shop.test:80') }))
  assert.equal(swarm.named('staging_web').spec.Labels?.['skep.http'], 'staging.shop.test:80')
})

test('no service starts before the data is there, and a plan changes nothing', async () => {
  const swarm = await Swarm.open()
  const stack = aStack('staging', { web: {} })
  await swarm.deploy('staging', stack, swarm.control, sealed)
  assert.equal(swarm.store.view.stackCopies.size, 0)
  await swarm.control.createStackCopy({ name: 'staging', ...sealed, restores: [], replace: false })
  await assert.rejects(swarm.deploy('staging', stack), /is being restored/)
})

test('a copy takes no name that is in use, and replaces its data only on request', async () => {
  const swarm = await Swarm.open()
  await swarm.deploy('blog', aStack('blog', { web: {} }))
  await swarm.copy()
  const create = (name: string, original = 'shop') =>
    swarm.control.createStackCopy({ name, original, isSealed: true, restores: [], replace: false })
  await assert.rejects(create('blog'), /the name blog is in use/)
  await assert.rejects(create('staging', 'blog'), /the name staging is in use/)
  await assert.rejects(create('shop'), /copy of itself/)
  await assert.rejects(create('shop_test'), /part of a host name/)
  await assert.rejects(create('next', 'staging'), /copy shop instead/)
  await assert.rejects(create('next', 'shpo'), /shpo/)
  await assert.rejects(create('staging'), /add --replace/)
})

test("the original's deployer makes, deploys and removes copies, and nothing else", async () => {
  const swarm = await Swarm.open('host=shop.test', 'host=new.test', 'volume=shared')
  const stack = aStack('pr-1', { web: site('shop.test:80,new.test:80') })
  await assert.rejects(swarm.deploy('pr-1', stack, swarm.ci), /may not change stack pr-1/)
  await swarm.deploy('pr-1', stack, swarm.ci, sealed)
  await swarm.copy('pr-1', sealed, swarm.ci)
  await swarm.deploy('pr-1', stack, swarm.ci)
  assert.equal(swarm.named('pr-1_web').spec.Labels?.['skep.http'], 'pr-1.shop.test:80,pr-1.new.test:80')
  await assert.rejects(
    swarm.deploy('pr-1', aStack('pr-1', { web: site('bank.test:80') }), swarm.ci),
    /has no host bank.test/,
  )
  await swarm.ci.removeStack({ name: 'pr-1', dryRun: false, withVolumes: true, endsCopy: true })
  assert.equal(swarm.store.view.stackCopies.get('pr-1')?.state, 'removing')

  await swarm.deploy('blog', aStack('blog', { web: {} }))
  await swarm.write((tx) => tx.create('stacks', { id: 'planned', grants: ['secret=key'], images: [] }))
  await assert.rejects(
    swarm.copy('pr-2', { ...sealed, original: 'blog' }, swarm.ci),
    /may not change stack blog/,
  )
  for (const name of ['blog', 'planned']) {
    await assert.rejects(swarm.copy(name, sealed, swarm.ci), /is in use/)
    await assert.rejects(swarm.deploy(name, aStack(name, { web: {} }), swarm.ci, sealed), /is in use/)
  }
  await swarm.control.createStackCopy({
    name: 'drill',
    ...sealed,
    isDrill: true,
    restores: [],
    replace: false,
  })
  assert.deepEqual(swarm.access.getRestriction(caller)?.user.stacks, ['shop', 'pr-1'])
})

const restores = [
  {
    moveId: 'move',
    nodeId: 'node',
    snapshot: { repository: 'stacks/shop', id: '1', atMs: 1, bytes: 1 },
    sources: [],
  },
]
const getCopy = (swarm: Swarm, name: string) => swarm.store.view.stackCopies.get(name) ?? assert.fail(name)

test('a copy keeps its own variables when it ends, and only one with data inherits others', async () => {
  const swarm = await Swarm.open()
  const list = () => listVariables(swarm.store.view, 'staging').map(({ name, value }) => `${name}=${value}`)
  await swarm.ci.changeVariables({ stack: 'shop', set: { DB: 'live', KEY: 'live' }, remove: [] })
  await swarm.copy('staging', sealed, swarm.ci)
  assert.deepEqual(list(), [])
  await swarm.ci.changeVariables({ stack: 'staging', set: { KEY: 'test' }, remove: [] })

  await swarm.ci.removeStack({ name: 'staging', dryRun: false, withVolumes: true, endsCopy: true })
  await swarm.write((tx) => forgetStackCopy(tx, getCopy(swarm, 'staging')))
  await swarm.ci.createStackCopy({ name: 'staging', ...sealed, restores, replace: false })
  assert.deepEqual(list(), ['DB=live', 'KEY=test'])
})

test('the swarm remembers a limited number of expired copies, which take no quota', async () => {
  const swarm = await Swarm.open('tasks=4')
  for (let n = 0; n < 102; n++) {
    await swarm.copy(`pr-${n}`, sealed, swarm.ci)
    await swarm.write((tx) => expireStackCopy(parts, tx, getCopy(swarm, `pr-${n}`)))
    await swarm.write((tx) => forgetStackCopy(tx, getCopy(swarm, `pr-${n}`)))
  }
  assert.equal(swarm.store.view.stackCopies.size, 100)
})

test("no copy's name gives it a host name of a third stack", async () => {
  const swarm = await Swarm.open('host=shop.test')
  await swarm.control.changeGrants({
    stack: 'billing',
    add: ['host=pay.shop.test', 'host=*.eu.shop.test'],
    remove: [],
  })
  await swarm.deploy('blog', aStack('blog', { web: site('news.shop.test/blog:80') }))
  const plan = (name: string, routes = 'shop.test:80') =>
    swarm.deploy(name, aStack(name, { web: site(routes) }), swarm.ci, sealed)
  for (const name of ['pay', 'news'])
    await assert.rejects(plan(name), /belongs to another stack: give the copy another name/)
  await assert.rejects(plan('pay', 'pay.shop.test:80'), /skep user grant shop host=pay.shop.test/)
  await plan('staging')
  await swarm.control.changeGrants({ stack: 'shop', add: ['host=pay.shop.test'], remove: [] })
  await plan('pay')
})

for (const withData of [false, true])
  test(`a user for previews ${withData ? 'with' : 'without'} data has nothing but its previews`, async () => {
    const swarm = await Swarm.open('host=shop.test', 'secret=live')
    await swarm.control.createSecret({ spec: { Name: 'live', Data: 'YQ==' } })
    await swarm.control.changeVariables({ stack: 'shop', set: { KEY: 'live' }, remove: [] })
    await swarm.control.createStackCopy({ name: 'shop-pr-9', ...sealed, restores, replace: false })
    await swarm.copy('staging')
    await swarm.write((tx) =>
      tx.update('users', 'ci', { stacks: [], previews: { original: 'shop', withData } }),
    )
    const empty = { ...sealed, isEmpty: true } as const
    const stack = aStack('shop-pr-1', { web: site('shop.test:80') })
    await swarm.deploy('shop-pr-1', stack, swarm.ci, empty)
    await swarm.copy('shop-pr-1', empty, swarm.ci)
    await swarm.deploy('shop-pr-1', stack, swarm.ci)

    const { user, view, mustAllowExec } = swarm.access.getRestriction(caller) ?? assert.fail()
    assert.deepEqual(user.stacks.toSorted(), withData ? ['shop-pr-1', 'shop-pr-9'] : ['shop-pr-1'])
    assert.deepEqual(
      view.services.list().map(({ spec }) => spec.Name),
      ['shop-pr-1_web'],
    )
    assert.equal(view.variables.size, withData ? 1 : 0)
    assert.equal(view.secrets.countBy('name', 'live'), withData ? 1 : 0)
    const { Name: name, Labels: labels = {}, TaskTemplate: spec = {} } = swarm.named('shop_web').spec
    assert.throws(
      () => mustAllowExec(aTask({ id: 'task', spec, serviceAnnotations: { name, labels } })),
      /only its previews/,
    )
    for (const attempt of [
      () => swarm.deploy('shop', aStack('shop', { web: {} }), swarm.ci),
      () => swarm.ci.changeVariables({ stack: 'shop', set: { KEY: 'mine' }, remove: [] }),
      () => swarm.ci.removeStack({ name: 'shop', dryRun: false, withVolumes: false }),
      () => swarm.ci.removeStack({ name: 'staging', dryRun: false, withVolumes: false }),
    ])
      await assert.rejects(attempt, /only its previews/)
    await assert.rejects(swarm.copy('staging', empty, swarm.ci), /start the copy's name with shop-pr-/)
    await assert.rejects(
      swarm.copy('shop-pr-2', { ...empty, isSealed: false }, swarm.ci),
      /leave out --unsealed/,
    )
    const copyData = swarm.ci.createStackCopy({ name: 'shop-pr-2', ...sealed, restores, replace: false })
    await (withData ? copyData : assert.rejects(copyData, /add --empty/))
  })

test('a stack and its copies share one quota of tasks', async () => {
  const swarm = await Swarm.open('tasks=6')
  await swarm.copy('pr-1', sealed, swarm.ci)
  await swarm.deploy('pr-1', aStack('pr-1', { a: {}, b: {} }), swarm.ci)
  const refusal =
    /stack shop with its copies \(pr-1, pr-2.*\) would have 7 tasks, but may have 6.*skep user grant shop tasks=7/
  await assert.rejects(swarm.deploy('pr-2', aStack('pr-2', { a: {}, b: {} }), swarm.ci, sealed), refusal)
  await swarm.copy('pr-2', sealed, swarm.ci)
  await assert.rejects(swarm.copy('pr-3', sealed, swarm.ci), refusal)
  await swarm.deploy('pr-1', aStack('pr-1', { a: {}, b: {} }), swarm.ci, sealed)
})

test("a drill runs the original's specs on volumes of its own, without sites", async () => {
  const swarm = await Swarm.open()
  await swarm.copy('drill')
  await swarm.control.deployStack(buildDeployment(swarm.store.view, { id: 'drill', ...sealed }))
  const listSources = (name: string) =>
    swarm.named(name).spec.TaskTemplate?.ContainerSpec?.Mounts?.map(({ Source }) => Source)
  assert.deepEqual(
    [listSources('drill_db'), listSources('drill_files')],
    [['drill_data'], ['drill_-srv-uploads']],
  )
  assert.deepEqual(swarm.named('drill_web').spec.Labels, { [stackLabel]: 'drill' })
  assert.deepEqual(swarm.named('drill_db').spec.TaskTemplate?.Networks?.[0]?.Aliases, ['shop_db'])
})

const snapshot = { repository: 'stacks/shop', id: '0123abcd', atMs: 1, bytes: 600 }
const aMember = (replica: string, ...names: string[]) => ({
  replica,
  snapshot,
  volumes: names.map((name) => ({ name, type: 'volume' as const, path: `/saved/${name}` })),
})

test('a volume gets the backup of its namesake, or of the mount that it replaces', () => {
  const original = aStack('shop', {
    db: mounting(volume('shop_data', '/old-path'), volume('pgdata', '/named'), volume('shop_gone', '/gone')),
    queue: mounting(volume('shop_queue.{{.Task.Slot}}')),
  })
  const copy = aStack('pr', {
    db: mounting(volume('pr_data', '/new-path'), volume('pr_own', '/named'), volume('pr_new', '/new')),
    queue: mounting(volume('pr_queue.{{.Task.Slot}}')),
  })
  const members = [
    aMember('shop_db.1', 'shop_data', 'pgdata', 'shop_gone'),
    aMember('shop_queue.1', 'shop_queue.1'),
    aMember('shop_queue.2', 'shop_queue.2'),
  ]
  const { restores, warnings } = matchVolumes(
    { members },
    { name: 'shop', ...original },
    { name: 'pr', ...copy },
  )
  assert.deepEqual(
    restores.flatMap(({ sources }) => sources).map(({ name, path }) => `${name} ${path}`),
    [
      'pr_data /saved/shop_data',
      'pr_own /saved/pgdata',
      'pr_queue.1 /saved/shop_queue.1',
      'pr_queue.2 /saved/shop_queue.2',
    ],
  )
  assert.deepEqual(warnings, [
    'shop_gone of shop_db.1 is not restored, because the copy has no volume for it',
    'pr_new starts empty, because shop has no backup for it',
  ])
})

test('all data goes to one node that has room for it, and never beside foreign volumes', async () => {
  const swarm = await Swarm.open()
  const freeBytes = new Map([
    ['small', 1000],
    ['large', 1200],
  ])
  for (const id of freeBytes.keys()) await swarm.addNode(id)
  const call = (nodeId: string, sent: unknown, { size }: { readonly size?: { readonly bytes: number } }) => {
    if (sent === volumeCalls.list) return Promise.resolve([{ name: 'other_data' }])
    const fits = (size?.bytes ?? 0) <= (freeBytes.get(nodeId) ?? 0)
    return fits ? Promise.resolve({ needsReplace: false }) : Promise.reject(wrongState('no room'))
  }
  const members = [aMember('shop_db.1', 'shop_data'), aMember('shop_web.1', 'shop_uploads')]
  const planner = {
    env: swarm.env,
    view: swarm.store.view,
    nodeId: 'small',
    getCallee: (id: string) => ({ call: (sent, request) => call(id, sent, request) }) as Callee,
    parts: [],
    findBackupSet: () => Promise.resolve({ members, unsaved: [], warnings: [] }),
  }
  const plan = (name: string, more = {}) => {
    const { services } = aStack(name, {
      db: mounting(volume(`${name}_data`)),
      web: mounting(volume(`${name}_uploads`)),
    })
    return planStackCopy(planner, { name, ...sealed, replace: false, services, untilMs: Infinity, ...more })
  }
  assert.deepEqual(
    (await plan('staging')).args.restores.map(({ nodeId }) => nodeId),
    ['large', 'large'],
  )
  await assert.rejects(plan('other'), /has volumes whose names start with other_/)
  await assert.rejects(
    plan('staging', { mayRead: () => false }),
    /no backup for any volume of staging.*--empty/,
  )
  await swarm.control.createStackCopy((await plan('pr-1')).args)
  freeBytes.set('large', 2399)
  await assert.rejects(
    plan('staging'),
    /no node can take the .* of stack staging \(large: no room; small: no room\)/,
  )
})
