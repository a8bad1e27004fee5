import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import type { SwarmError } from '../../../src/model/errors.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { eventually } from '../../lib/eventually.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { addUser, callAs, callAsRoot, ok, type ApiCall } from '../../lib/cluster/users.js'
import { DaemonClient } from '../../../src/client/daemon-client.js'

const shop = '/skep/v1/stacks/shop'
const one = (more: object) => ({ services: { web: { image: 'app:1', ...more } } })
const many = (length: number, service: (at: number) => object) => ({
  services: Object.fromEntries(
    Array.from({ length }, (_, at) => [`s${at}`, { image: 'app:1', ...service(at) }]),
  ),
})

async function refusal(call: ApiCall, path: string, body: unknown) {
  const { status, text } = await call('POST', path, body)
  assert.ok(status >= 400, text)
  return { status, ...(JSON.parse(text) as Pick<SwarmError, 'message' | 'code' | 'details'>) }
}

test('a Compose model as the body of a deployment', async (t) => {
  const skepd = await Skepd.start({ engine: 'simulated' })
  t.after(() => skepd.stop())
  const admin = callAsRoot(skepd)
  await ok(admin, 'POST', '/swarm/init', { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' })
  const port = await reservePort()
  await skep({ skepd }, ['label', `skep.access.listen=:${port}`])
  const deployer = callAs(await addUser(skepd, 'ci', 'deploy', ['shop']), { host: '127.0.0.1', port })
  await eventually('the port for users', () => ok(deployer, 'GET', '/skep/v1/whoami'))
  const specs = async () =>
    (await ok<{ Spec: ServiceSpec }[]>(admin, 'GET', '/services?filters={"name":["shop"]}')).map(
      ({ Spec }) => Spec,
    )
  const mainThread = (file: string) => readFileSync(`/proc/${skepd.pid}/task/${skepd.pid}/${file}`, 'utf8')
  const deploy = { update_config: { monitor: '1ms' } }
  const model = {
    services: {
      db: { image: 'db:1', volumes: ['data:/data'], secrets: ['key'], deploy },
      web: { image: 'app:1', cpu_shares: 5, environment: { VIRTUAL_HOST: 'shop.example' }, deploy },
    },
    volumes: { data: {} },
    secrets: { key: { content: 'hunter2' } },
  }

  await t.test('a deployer gets the defaults and the warnings of skep deploy', async () => {
    await ok(deployer, 'POST', `${shop}/plan`, model)
    assert.deepEqual(await specs(), [])
    const { warnings } = await ok<{ warnings: string[] }>(deployer, 'POST', `${shop}?wait=true`, model)
    assert.deepEqual(warnings, ['web.cpu_shares is ignored in a swarm'])
    const [db, web] = await specs()
    assert.match(web?.TaskTemplate?.ContainerSpec?.Image ?? '', /^app:1@sha256:/)
    assert.deepEqual([web?.UpdateConfig?.Order, db?.Labels?.['skep.volume-copies']], ['start-first', 'one'])
  })

  await t.test('a refusal changes nothing, even with prune', async () => {
    const before = await specs()
    const badLabel = one({ deploy: { labels: { 'skep.rebalance': 'maybe' } } }).services
    for (const [body, field] of [
      [null, ''],
      [{}, 'services'],
      [one({ port: [] }), 'services.web.port'],
      [{ ...model, services: { ...model.services, ...badLabel } }, 'services.web.deploy.labels'],
    ]) {
      const { status, details } = await refusal(admin, `${shop}?prune=true`, body)
      assert.deepEqual([status, details.field], [400, field])
    }
    const withoutData = await refusal(deployer, shop, { services: { db: { image: 'db:1' } } })
    assert.deepEqual([withoutData.status, withoutData.code], [400, 'FailedPrecondition'])
    assert.deepEqual(withoutData.details.remedies?.[0]?.values, ['shop_db:/data'])
    assert.match(withoutData.message, /add `leaveData`/)
    assert.deepEqual(await specs(), before)
  })

  await t.test('the rules for deployers judge the specs', async () => {
    assert.equal((await refusal(deployer, '/skep/v1/stacks/bank', model)).status, 403)
    for (const body of [
      one({ image: 'app:2', privileged: true }),
      one({ volumes: ['/:/host'] }),
      { ...one({ volumes: ['data:/data'] }), volumes: { data: { name: 'bank_data' } } },
    ]) {
      const { status, details, message } = await refusal(deployer, shop, body)
      assert.deepEqual([status, details.name], [403, 'shop_web'], message)
      assert.match(details.field ?? '', /^services\.web\b/)
      assert.doesNotMatch(message, /TaskTemplate|Labels\[/)
    }
    assert.match(
      (await refusal(deployer, shop, one({ ports: ['1-4000:1-4000'] }))).message,
      /15000 JSON values/,
    )
    assert.match(
      (
        await refusal(
          deployer,
          shop,
          many(201, () => ({})),
        )
      ).message,
      /201 services, but a deployer may send 200/,
    )
  })

  await t.test('a deployer reads the model back without its secrets, also after a rollback', async () => {
    const first = { ...model, secrets: { key: {} } }
    const read = async (query = '') =>
      (await ok<{ model: object }>(deployer, 'GET', `${shop}/model${query}`)).model
    const services = { ...model.services, more: { image: 'app:2' } }
    type Named = { readonly deploymentId: string }
    const { deploymentId: to } = await ok<Named>(deployer, 'GET', `${shop}/model`)
    const { deploymentId: from } = await ok<Named>(admin, 'POST', shop, {
      ...model,
      services,
      'x-key': model.secrets.key,
    })
    assert.deepEqual([await read(), await read(`?deployment=${to}`)], [{ ...first, services }, first])
    await ok(admin, 'POST', `${shop}/rollback?from=${from}&to=${to}`)
    assert.deepEqual(await read(), first)
    for (const [name, role, stack, status] of [
      ['eve', 'view', 'shop', 403],
      ['bob', 'deploy', 'blog', 404],
    ] as const) {
      const other = callAs(await addUser(skepd, name, role, [stack]), { host: '127.0.0.1', port })
      assert.equal((await other('GET', `${shop}/model`)).status, status)
    }
  })

  await t.test('warnings that repeat a long key do not make the answer large', async () => {
    const key = 'k'.repeat(300_000)
    const options = Array.from({ length: 102 }, (_, at) => [`com.docker.network.bridge.o${at}`, 'a'] as const)
    const networks = { [key]: { name: 'shop_net', driver_opts: Object.fromEntries(options) } }
    const web = { image: 'app:1', networks: [key] }
    const { status, text } = await deployer('POST', `${shop}/plan`, { services: { web }, networks })
    assert.deepEqual([status, text.length < 500_000], [200, true], text.slice(0, 300))
    assert.match(text, /o101 is ignored/)
  })

  await t.test('a model that uses up the memory ends only its own process', async () => {
    const { status, message } = await refusal(deployer, shop, one({ command: 'a '.repeat(2_000_000) }))
    assert.deepEqual([status, /more time or memory/.test(message)], [400, true], message)
  })

  await t.test('an endless translation blocks no other, and ends when its client goes', async () => {
    const before = mainThread('children')
    /** The user time of the children that have ended. */
    const cpuSeconds = () =>
      Number(readFileSync(`/proc/${skepd.pid}/stat`, 'utf8').split(') ')[1]?.split(' ')[13]) / 100
    const usedBefore = cpuSeconds()
    const endless = one({ command: 'a '.repeat(4_000_000) })
    const gone = new AbortController()
    const request = new DaemonClient(skepd.host).send('POST', shop, { json: endless, signal: gone.signal })
    await eventually('its process', () => mainThread('children') !== before)
    await ok(admin, 'POST', `${shop}/plan`, model)
    gone.abort()
    await assert.rejects(request, { name: 'AbortError' })
    await eventually('the end of its process', () => mainThread('children') === before)
    assert.ok(cpuSeconds() - usedBefore < 15, 'only its limit of CPU time has ended the process')
  })

  await t.test('a large model delays no heartbeat', async () => {
    const environment = Object.fromEntries(
      Array.from({ length: 30 }, (_, at) => [`NAME_${at}`, 'x'.repeat(40)]),
    )
    const large = many(200, () => ({ environment, deploy: { replicas: 0 } }))
    // Counts the time in which the event loop works, so the load of the machine does not matter.
    const busyMs = () => Number(mainThread('schedstat').split(' ')[0]) / 1e6
    const deployed = ok(admin, 'POST', '/skep/v1/stacks/large', large)
    let longestMs = 0
    for (let lastMs = busyMs(); !(await Promise.race([deployed, wait(10)])); lastMs = busyMs()) {
      await admin('GET', '/_ping')
      longestMs = Math.max(longestMs, busyMs() - lastMs)
    }
    t.diagnostic(`skepd worked at most ${Math.round(longestMs)} ms between two pings`)
    assert.ok(longestMs < 500, 'half of the time after which managers elect another leader')
    assert.match((await refusal(admin, shop, one({ ports: ['1-6000:1-6000'] }))).message, /25000 JSON values/)
  })
})
