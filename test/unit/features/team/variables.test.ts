import assert from 'node:assert/strict'
import { test } from 'node:test'
import { teamOnManager } from '../../../../src/features/team/manager/index.js'
import type { StackSpec } from '../../../../src/manager/control/interface.js'
import { failUpdate } from '../../../../src/manager/orchestrator/update/failure.js'
import {
  listDeployments,
  storeVerdict,
  findRunningDeployment,
} from '../../../../src/manager/policy/deployments.js'
import { listVariables } from '../../../../src/manager/policy/variables.js'
import { hasEarlierRelease, listDeployedSpecs } from '../../../../src/manager/releases/deployed.js'
import type { ContainerSpec, ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { aSpec, Fixture } from '../../manager/control/fixture.js'

const Labels = { [stackLabel]: 'shop' }
const empty = { networks: [], configs: [], secrets: [], dependencies: [] }
const composeServices = [{ serviceName: 'shop_web', overlapsUpdates: false, overlapsRollbacks: false }]

/** A stack with the one service `shop_web`. */
class Shop extends Fixture {
  constructor() {
    super({ parts: [teamOnManager] })
  }

  set(set: Record<string, string>) {
    return this.control.changeVariables({ stack: 'shop', set, remove: [] })
  }

  /** @param secret the content of the secret `key`, which the service then mounts. */
  async deploy(container: ContainerSpec, secret?: string, more: ServiceSpec = {}) {
    const Data = Buffer.from(secret ?? '').toString('base64')
    const Secrets = [{ SecretName: 'shop_key', File: { Name: 'key', UID: '0', GID: '0', Mode: 292 } }]
    const spec = aSpec({ Name: 'shop_web', Labels, ...more }, { ...container, ...(secret && { Secrets }) })
    const secrets = secret === undefined ? [] : [{ Name: 'shop_key', Labels, Data }]
    await this.deployStack({ ...empty, secrets, services: [spec], composeServices })
  }

  get web() {
    const [web] = this.store.view.services.list()
    assert.ok(web)
    return web
  }

  get container() {
    const { Image, Env, Args, Secrets = [] } = this.web.spec.TaskTemplate?.ContainerSpec ?? {}
    const [secret] = Secrets.map(({ SecretID = '' }) => atob(this.get('secrets', SecretID).spec.Data ?? ''))
    return { Image, ...(Env && { Env }), ...(Args && { Args }), ...(secret && { secret }) }
  }

  rollBack(restoreSecrets = false) {
    const services = listDeployedSpecs(listDeployments(this.store.view, 'shop')[0])
    const stack: StackSpec = { ...empty, services, composeServices }
    return this.deployStack(stack, { rollbackTo: 1, prune: true, restoreSecrets })
  }
}

const cause = { kind: 'crashed', serviceName: 'shop_web', text: 'it has crashed' } as const
const rollsBack = { UpdateConfig: { FailureAction: 'rollback' } }
const rollbacks: Record<string, (shop: Shop) => Promise<unknown>> = {
  'of the stack': (shop) => shop.rollBack(),
  'to a revision': (shop) => shop.control.rollbackService({ id: 'shop_web', revision: 1 }),
  "by Docker's client": (shop) => shop.update(shop.web, shop.web.spec, { rollback: 'previous' }),
}

for (const [kind, rollBack] of Object.entries(rollbacks)) {
  test(`a rollback ${kind} keeps the stored variables, and nothing else`, async () => {
    const shop = new Shop()
    const release = (version: number, password: string, workers: number) => ({
      Image: `app:${version}`,
      Env: [
        `DB_URL=postgres://postgres:${password}@db/postgres`,
        'DB_USER=postgres',
        `VERSION=${version}`,
        `WORKERS=${workers}`,
      ],
      Args: [`-p${password}`],
    })
    await shop.set({ DB_PASSWORD: 'postgres', WORKERS: '1' })
    await shop.deploy(release(1, 'postgres', 1), 'postgres', rollsBack)
    await shop.set({ DB_PASSWORD: 'n3w$&', WORKERS: '2' })
    await shop.deploy(release(2, 'n3w$&', 2), 'n3w$&', rollsBack)
    await shop.set({ DB_PASSWORD: 'not deployed yet' })
    await rollBack(shop)
    assert.deepEqual(shop.container, { ...release(1, 'n3w$&', 2), secret: 'n3w$&' })
    const { view } = shop.store
    const matching = listDeployments(view, 'shop').map((deployment) =>
      hasEarlierRelease(view, deployment, shop.web),
    )
    assert.deepEqual(matching.slice(0, 2), [true, false])
  })
}

test('a rollback renews a password in texts that the release has changed', async () => {
  const shop = new Shop()
  const old = (password: string) => [
    `DSN=user=app pw ${password}`,
    `PASS=${password}`,
    `URL=db://a:${password}@one`,
  ]
  await shop.set({ DB_PASSWORD: 'hunter222' })
  await shop.deploy({ Image: 'app:1', Env: old('hunter222') })
  await shop.set({ DB_PASSWORD: 'hunter2222' })
  await shop.deploy({ Image: 'app:2', Env: ['URL=db://a:hunter2222@two'] })
  const { changes } = await shop.rollBack()
  assert.deepEqual(shop.container.Env, old('hunter2222'))
  assert.equal(changes[0]?.note, 'keeps the stored DB_PASSWORD')
})

test('a rollback keeps a password that was first stored for its rotation', async () => {
  const shop = new Shop()
  await shop.deploy({ Image: 'app:1', Env: ['URL=db://a:old@db'] })
  await shop.set({ DB_PASSWORD: 'new' })
  await shop.deploy({ Image: 'app:2', Env: ['URL=db://a:new@db'] })
  await shop.rollBack()
  assert.deepEqual(shop.container, { Image: 'app:1', Env: ['URL=db://a:new@db'] })
})

test('a rollback undoes the switch to another stored variable', async () => {
  const shop = new Shop()
  await shop.set({ ONE: 'first.example', TWO: 'second.example' })
  await shop.set({ ONE: 'one.example', TWO: 'two.example' })
  await shop.deploy({ Image: 'app:1', Env: ['HOST=one.example'] })
  await shop.deploy({ Image: 'app:1', Env: ['HOST=two.example'] })
  await shop.rollBack()
  assert.deepEqual(shop.container.Env, ['HOST=one.example'])
})

test('a stored value that breaks a service is undone automatically, but not on request', async () => {
  for (const Image of ['app:1', 'app:2']) {
    const shop = new Shop()
    await shop.set({ MODE: 'good' })
    await shop.deploy({ Image: 'app:1', Env: ['MODE=good'] }, undefined, rollsBack)
    await shop.set({ MODE: 'bad' })
    await shop.deploy({ Image, Env: ['MODE=bad'] }, undefined, rollsBack)
    if (Image === 'app:1')
      await assert.rejects(
        shop.control.rollbackService({ id: 'shop_web', revision: 1 }),
        /keeps the stored MODE/,
      )
    await shop.write((tx) => failUpdate(tx, shop.web, cause, { reason: 'in a test' }))
    assert.deepEqual(shop.container, { Image: 'app:1', Env: ['MODE=good'] })
    assert.match(shop.web.updateStatus?.message ?? '', /has restored the earlier value of MODE/)
  }
})

test('former values stay within the limit, and only while the history needs them', async () => {
  const shop = new Shop()
  const countBytes = () =>
    shop.store.view.variables
      .list()
      .flatMap(({ value, formerValues }) => [value, ...formerValues])
      .join('').length
  await shop.deploy({ Env: [`TEXT=${'x'.repeat(100_000)}`] })
  for (const name of ['A', 'B', 'C']) {
    for (let length = 30_000; length < 30_005; length++) await shop.set({ [name]: 'x'.repeat(length) })
    await shop.set({ [name]: '' })
    assert.ok(countBytes() <= 128 * 1024, `${countBytes()} bytes`)
  }
  await shop.set({ D: 'never deployed' })
  await shop.set({ D: 'nor this' })
  assert.deepEqual(shop.store.view.variables.get('shop/D')?.formerValues, [])
})

test('references that never end are refused', async () => {
  const shop = new Shop()
  const set = (set: Record<string, string>) =>
    shop.control.changeVariables({ stack: 'shop', set, templates: Object.keys(set), remove: [] })
  await assert.rejects(set({ A: '${B}', B: '${A}' }), /refers to itself/)
  const doubling = Array.from({ length: 40 }, (_, at) => [`V${at + 1}`, `\${V${at}}\${V${at}}`])
  await assert.rejects(set({ V0: 'x', ...Object.fromEntries(doubling) }), /limit of 128 KiB/)
  assert.equal(shop.store.view.variables.size, 0)
})

test('an old migration does not run again because its password has changed', async () => {
  const shop = new Shop()
  for (const version of [1, 2]) {
    await shop.set({ PASSWORD: `p${version}` })
    await shop.deploy({ Image: `app:${version}`, Env: [`PASSWORD=p${version}`] }, undefined, {
      Mode: { ReplicatedJob: {} },
    })
    await shop.write((tx) => {
      const running = findRunningDeployment(tx, 'shop')
      assert.ok(running)
      storeVerdict(tx, running, { state: 'done' })
    })
  }
  await shop.rollBack()
  assert.deepEqual([shop.container, shop.web.isComplete], [{ Image: 'app:1', Env: ['PASSWORD=p2'] }, true])
})

const places: Record<string, (value: string) => [ContainerSpec, string?]> = {
  'variable DB_PASSWORD': (value) => [{ Env: [`DB_PASSWORD=${value}`] }],
  'variable URL': (value) => [{ Env: [`URL=redis://:${value}@cache`] }],
  'word 2 of the command': (value) => [{ Args: ['--requirepass', value] }],
  'secret key': (value) => [{}, value],
}

for (const [place, using] of Object.entries(places)) {
  test(`a rollback needs consent to bring back the replaced ${place}`, async () => {
    const shop = new Shop()
    await shop.deploy(...using('old'))
    const before = shop.container
    await shop.deploy(...using('new'))
    for (const rollBack of Object.values(rollbacks))
      await assert.rejects(rollBack(shop), new RegExp(`the replaced value of ${place} of shop_web,`))
    await shop.rollBack(true)
    assert.deepEqual(shop.container, before)
  })
}

test('a stored URL stays under an earlier name, and a password that cannot be renewed needs consent', async () => {
  const shop = new Shop()
  await shop.set({ URL: 'db://a:old@db', PASSWORD: 'open sesame' })
  await shop.deploy({ Image: 'app:1', Env: ['OLD_URL=db://a:old@db', 'LOGIN=ann/open sesame'] })
  await shop.set({ URL: 'db://a:new@db', PASSWORD: 'abracadabra' })
  await shop.deploy({ Image: 'app:2', Env: ['NEW_URL=db://a:new@db', 'LOGIN=bob/abracadabra'] })
  await assert.rejects(shop.rollBack(), /replaced value of variable LOGIN of shop_web,/)
  await shop.rollBack(true)
  assert.deepEqual(shop.container.Env, ['OLD_URL=db://a:new@db', 'LOGIN=ann/open sesame'])
})

test('a rollback of other settings needs no consent', async () => {
  const shop = new Shop()
  for (const n of [1, 2])
    await shop.deploy({ Env: [`TOKEN_TTL=${n}`, `PASSWORD_FILE=/${n}`, `URL=db://a:same@host${n}`] }, 'same')
  await shop.rollBack()
  assert.equal(shop.container.Env?.[0], 'TOKEN_TTL=1')
})

test("a copy has its original's variables, below its own", async () => {
  const shop = new Shop()
  await shop.set({ A: 'shop', B: 'shop' })
  await shop.control.changeVariables({ stack: 'staging', set: { B: 'staging' }, remove: [] })
  await shop.write((tx) =>
    tx.create('stackCopies', {
      id: 'staging',
      original: 'shop',
      isSealed: true,
      state: 'ready',
      sitePassword: '',
      originalHosts: [],
      requestedAtMs: 0,
      restores: [],
    }),
  )
  const list = (stack: string) => listVariables(shop.store.view, stack).map(({ value }) => value)
  assert.deepEqual(
    [list('staging'), list('shop')],
    [
      ['shop', 'staging'],
      ['shop', 'shop'],
    ],
  )
})

test('a refused change stores nothing', async () => {
  const shop = new Shop()
  const many = Object.fromEntries(Array.from({ length: 501 }, (_, at) => [`V${at}`, '']))
  await assert.rejects(shop.set(many), /limit of 500 variables/)
  await assert.rejects(shop.set({ A: '1', B: 'x'.repeat(128 * 1024) }), /limit of 128 KiB/)
  await assert.rejects(shop.set({ A: '1', 'B C': '2' }), /name is invalid/)
  await assert.rejects(shop.set({ A: '\0' }), /NUL/)
  await assert.rejects(
    shop.control.changeVariables({ stack: 'shop', set: { A: '1' }, remove: ['B'] }),
    /variable B/,
  )
  assert.equal(shop.store.view.variables.size, 0)
})
