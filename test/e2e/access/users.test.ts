import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { finished } from 'node:stream'
import { test } from 'node:test'
import { WebSocket } from 'ws'
import { createContext } from '../../../src/client/contexts.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import type { AuditResponse } from '../../../src/routes/schema/access.js'
import { TestBrowser } from '../../lib/clients/browser.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { addUser, callAs, callAsRoot, ok, openAs } from '../../lib/cluster/users.js'
import { assertNoEscape, createOtherStack, marker, shopService } from '../../lib/attacks/escapes.js'
import { operationsByRole, servedRoutes } from '../../lib/api/served-routes.js'
import { isOperation } from '../../../src/routes/schema/operation.js'

test('users on two managers with simulated engines', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.start(2, ['--ui', 'full'])
  t.after(() => cluster.stop())
  await cluster.init()
  await cluster.join(2, 'manager')
  const leader = cluster.node(1)
  const { dir } = leader.skepd
  const port = await reservePort()
  await skep(leader, ['label', `skep.access.listen=:${port}`, 'skep.allow=all'])
  const [atLeader, atFollower] = [1, 2].map((number) => ({ host: cluster.node(number).address, port }))
  assert.ok(atLeader && atFollower)
  const ports = [atLeader, atFollower]
  const admin = callAsRoot(leader.skepd)

  const directory = join(dir, 'ci')
  const added = await skep(leader, [
    'user',
    'add',
    'ci',
    '--role',
    'deploy',
    '--stack',
    'shop',
    '-o',
    directory,
  ])
  assert.equal(added.code, 0)
  assert.equal(added.stderr, '')
  const [ca = '', cert = '', key = ''] = ['ca', 'cert', 'key'].map((name) =>
    readFileSync(join(directory, `${name}.pem`), 'utf8'),
  )
  const ci = { ca, cert, key }
  const [deployer, viaFollower] = [callAs(ci, atLeader), callAs(ci, atFollower)]
  await eventually("the follower's port", () => ok(viaFollower, 'GET', '/skep/v1/whoami'))
  const asCi = { DOCKER_HOST: `tcp://127.0.0.2:${port}`, DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: directory }
  const audit = async (query: string) =>
    (await ok<{ records: AuditResponse[] }>(admin, 'GET', `/skep/v1/audit?limit=9999&${query}`)).records

  let streamed = ''
  const collect = (data: Buffer) => (streamed += data.toString())
  const openWatch = async () => {
    const socket = new WebSocket(`wss://127.0.0.1:${port}/skep/v1/watch`, ci)
    socket.on('message', collect).on('error', () => undefined)
    await once(socket, 'open')
    return socket
  }
  /** Returns a function that tells whether a stream has ended. */
  const openStreams = async () => {
    const paths = ['/events?since=1', '/events?filters={"type":["task"]}', '/skep/v1/watch?since=1']
    const responses = await Promise.all(paths.map((path) => openAs(ci, atFollower, 'GET', path)))
    for (const response of responses) response.on('data', collect).on('error', () => undefined)
    const socket = await openWatch()
    return () => socket.readyState !== socket.OPEN || responses.some(({ destroyed }) => destroyed)
  }
  // These streams are open while the other stack is created, and while the tests below change things.
  let hasStreamEnded = await openStreams()
  const other = await createOtherStack(admin, 2)
  const Networks = [{ Target: 'shared', Aliases: ['web'] }]
  const web = shopService('shop_web', {
    Mode: { Replicated: { Replicas: 1 } },
    container: { Env: ['TOKEN=hunter2'] },
    task: { Networks },
  })

  await t.test('only its owner can read a key, and the port needs a certificate', async () => {
    assert.equal(statSync(join(directory, 'key.pem')).mode & 0o077, 0)
    assert.equal((await callAs({ ca }, atLeader)('GET', '/_ping')).status, 401)
  })

  await t.test('the other stack appears in no response, stream or error', async () => {
    await ok(viaFollower, 'POST', '/skep/v1/stacks/shop/specs', { services: [web] })
    type Task = {
      ID: string
      ServiceID: string
      Status: { State: string; ContainerStatus: { ContainerID: string } }
    }
    const tasks = await eventually('the tasks', async () => {
      const all = await ok<Task[]>(admin, 'GET', '/tasks')
      return all.length === 3 && all.every(({ Status }) => Status.State === 'running') && all
    })
    const foreign = tasks.filter(({ ServiceID }) => ServiceID === other.service)
    const ids = [
      ...Object.values(other),
      ...foreign.flatMap(({ ID, Status }) => [ID, Status.ContainerStatus.ContainerID]),
    ]
    const hidden = new RegExp([marker, ...ids].join('|'))
    const names = ['web', 'net', 'key', 'conf', 'data'].map((name) => `${marker}_${name}`)
    const ownRefs = [
      'shop',
      'shop_web',
      'shared',
      'ingress',
      ...tasks.filter((one) => !foreign.includes(one)).map(({ ID }) => ID),
    ]
    const { discover, view, deploy } = operationsByRole
    const reads = [...discover, ...view, ...deploy].filter((name) =>
      /^GET (?!\/ui|\/openapi|\/distr)/.test(name),
    )
    for (const route of reads.map((name) => name.slice('GET '.length))) {
      const definition = servedRoutes.get(`GET ${route}`)
      const declared = (definition && isOperation(definition) && definition.query) || {}
      const given = new URLSearchParams('stdout=1&verbose=true&status=true&timeoutSeconds=0&since=1&url=a')
      const query = `?${new URLSearchParams([...given].filter(([name]) => name in declared)).toString()}`
      const until = route === '/events' ? `&until=${Date.now() / 1000}` : ''
      const get = (ref: string) => viaFollower('GET', route.replace(/:id|\*/, ref) + query + until)
      const takesRef = /:id|\*/.test(route)
      for (const ref of takesRef ? ownRefs : ['']) assert.doesNotMatch((await get(ref)).text, hidden, route)
      for (const ref of takesRef ? [...ids, ...names, marker] : []) {
        const { status, text } = await get(ref)
        assert.equal(status, 404, `${route} ${ref}: ${text}`)
        assert.doesNotMatch(text.replaceAll(ref, ''), hidden, `${route} ${ref}`)
      }
    }
    for (const kind of ['service', 'secret', 'config', 'network'] as const)
      assert.equal((await deployer('DELETE', `/${kind}s/${other[kind]}`)).status, 404)
    const EndpointSpec = { Ports: [{ TargetPort: 80, PublishedPort: 8088 }] }
    const taken = await viaFollower('POST', '/services/create', shopService('shop_port', { EndpointSpec }))
    assert.match(taken.text, /port '8088' is already in use by a service outside the stack as/)
    await eventually('the streams', async () => {
      // A manager ends the streams of users when its leader is slow to answer. New streams need new tasks of both stacks.
      if (hasStreamEnded()) {
        hasStreamEnded = await openStreams()
        for (const service of [other.service, 'shop_web'])
          await leader.docker.ok(`service update --detach --force ${service}`)
      }
      return streamed.includes('"kind":"task"') && streamed.includes('"Type":"task"')
    })
    assert.doesNotMatch(streamed, hidden)
    await ok(deployer, 'DELETE', '/services/shop_web')
  })

  await t.test('no way leads out of the stack', () => assertNoEscape(admin, [deployer, viaFollower], other))

  await t.test('each operation refuses the roles below its own, also as an upgrade', async () => {
    const viewer = callAs(await addUser(leader.skepd, 'eve', 'view'), atFollower)
    const { deploy, admin: ofAdmin } = operationsByRole
    for (const [call, operations] of [
      [viaFollower, ofAdmin],
      [viewer, deploy],
    ] as const) {
      for (const [method = '', route = ''] of operations.map((name) => name.replace('WS', 'GET').split(' ')))
        assert.equal((await call(method, route.replace(/:id|\*/, 'abc'))).status, 403, `${method} ${route}`)
    }
    const [refusal] = (await once(
      new WebSocket(`wss://127.0.0.1:${port}/containers/a/attach/ws`, ci),
      'error',
    )) as [Error]
    assert.match(refusal.message, /403/)
    for (const path of ['/services', '/tasks', `/skep/v1/services/${other.service}/history`]) {
      const { text } = await viewer('GET', path)
      assert.match(text, /PASSWORD=\(hidden\)/)
      assert.doesNotMatch(text, /-password/)
    }
    assert.doesNotMatch((await viewer('GET', '/configs')).text, /"Data"/)
  })

  await t.test('a stack whose names overlap with those of a deployer is refused', async () => {
    const spec = shopService('shop_eu_db', { Labels: { [stackLabel]: 'shop_eu' } })
    assert.match((await admin('POST', '/services/create', spec)).text, /shop_eu and shop could have/)
    const { stderr } = await skep(leader, [
      'user',
      'add',
      'eu',
      '--role',
      'deploy',
      '--stack',
      'shop_eu',
      '-o',
      `${directory}2`,
    ])
    assert.match(stderr, /shop_eu and shop could have/)
  })

  await t.test('skep deploy names the line of a refusal, and works after the grant', async () => {
    mkdirSync(join(dir, 'shop'))
    const file = join(dir, 'shop/compose.yaml')
    const deploy = (...lines: string[]) => {
      writeFileSync(file, ['services:', '  web:', '    image: busybox', ...lines].join('\n'))
      return skep(leader, ['deploy', '-d', '-c', file], asCi)
    }
    const socket = await deploy('    volumes: [/var/run/docker.sock:/s]')
    assert.match(
      socket.stderr,
      /compose.yaml:4: services.web.volumes: ci may not .*docker.sock of the host for writing. Use a named/,
    )
    assert.match(
      (await deploy('    ports: ["443:80"]')).stderr,
      /compose.yaml:4: .*`skep user grant shop port=443`/,
    )
    assert.match(
      (await skep(leader, ['user', 'grant', 'shop', 'port=443'])).stdout,
      /shop +network=shared port=443/,
    )
    const deployed = await deploy('    ports: ["443:80"]', '    volumes: [data:/data]', 'volumes: { data: }')
    assert.equal(deployed.code, 0, deployed.stderr)
    const { stdout } = await skep(leader, ['audit', '--stack', 'shop'], asCi)
    assert.match(
      stdout.replace(/.*refused.*\n/g, ''),
      /login=\S+ +unix socket +change grants shop \+port=443 +ok\n.* ci +127\.0\.0\.\d +deploy stack shop +ok/,
    )
  })

  await t.test('a deployer without an engine learns why its build needs one', async () => {
    const project = join(dir, 'unbuilt')
    const config = { DOCKER_CONFIG: join(project, 'docker') }
    mkdirSync(project)
    writeFileSync(join(project, 'compose.yaml'), 'services: { web: { build: . } }')
    writeFileSync(join(project, 'Dockerfile'), 'FROM busybox')
    createContext('off', `unix://${project}/docker.sock`, config)
    const args = ['deploy', 'shop', '-c', join(project, 'compose.yaml'), '--build-on', 'off']
    const { stderr } = await skep(leader, args, { ...asCi, ...config })
    assert.match(stderr, /ENOENT.* A deployer builds images on its own engine/)
  })

  await t.test("CI releases an application beside an administrator's database in a directory", async () => {
    const deploy = (checkout: string, env: Record<string, string>, web: string, db = 'db:1') => {
      mkdirSync(join(dir, checkout, 'postgres'), { recursive: true })
      const services = {
        app: { image: web, depends_on: ['db'] },
        db: { image: db, volumes: ['./postgres:/srv/postgres'], secrets: ['key'] },
      }
      const file = join(dir, checkout, 'compose.yaml')
      writeFileSync(join(dir, checkout, 'key.txt'), 'sesame', { mode: 0o600 })
      writeFileSync(file, JSON.stringify({ services, secrets: { key: { file: 'key.txt' } } }))
      return skep(leader, ['deploy', '-d', '-c', file, 'shop'], env)
    }
    const specOf = async (name: string) =>
      JSON.stringify((await ok<{ Spec: object }>(admin, 'GET', `/services/${name}`)).Spec)
    const first = await deploy('laptop', {}, 'app:1')
    assert.equal(first.code, 0, first.stderr)
    const db = await specOf('shop_db')
    const released = await deploy('clone', asCi, 'app:2')
    assert.equal(released.code, 0, released.stderr)
    assert.match(await specOf('shop_app'), /app:2/)
    assert.match((await deploy('clone', asCi, 'app:2', 'db:2')).stderr, /only an administrator can change/)
    assert.equal(await specOf('shop_db'), db)
    for (const name of ['shop_app', 'shop_db']) await ok(admin, 'DELETE', `/services/${name}`)
  })

  await t.test("a container's name gives a deployer nothing", async () => {
    const name = (spec: object, stack: string, value: string) => ({
      ...spec,
      Labels: { [stackLabel]: stack, 'skep.container-name': value },
    })
    const TaskTemplate = { ContainerSpec: { Image: 'db' } }
    const statusOf = async (caller: typeof admin, container: string) =>
      (await caller('GET', `/containers/${container}/json`)).status
    const own = { Name: 'shop_named', TaskTemplate }
    await ok(admin, 'POST', '/services/create', name({ Name: 'bank_db', TaskTemplate }, 'bank', 'vault'))
    await ok(admin, 'POST', '/services/create', name(own, 'shop', 'shop-named-1'))
    await eventually('the first name', async () => (await statusOf(admin, 'vault')) === 200)
    await eventually('the second name', async () => (await statusOf(deployer, 'shop-named-1')) === 200)
    assert.equal(await statusOf(deployer, 'vault'), 404)

    const { Version } = await ok<{ Version: { Index: number } }>(admin, 'GET', '/services/shop_named')
    await ok(
      deployer,
      'POST',
      `/services/shop_named/update?version=${Version.Index}`,
      name(own, 'shop', 'db'),
    )
    assert.equal(await statusOf(admin, 'db'), 404)
    for (const service of ['bank_db', 'shop_named']) await ok(admin, 'DELETE', `/services/${service}`)
  })

  await t.test("a deployer's update gets its verdict, and reports a task that dies", async () => {
    const file = join(dir, 'shop/compose.yaml')
    const deploy = (VERSION: number, labels = {}) => {
      const api = {
        image: 'busybox',
        environment: { VERSION, VIRTUAL_HOST: 'shop.example' },
        labels,
        deploy: { update_config: { monitor: '1s' } },
      }
      writeFileSync(file, JSON.stringify({ services: { api } }))
      return skep(leader, ['deploy', '-c', file], asCi)
    }
    for (const version of [1, 2]) {
      const { code, stdout, stderr } = await deploy(version)
      assert.deepEqual([code, stdout.includes('stopped first')], [0, false], stdout + stderr)
    }
    assert.match((await deploy(3, { 'skep.sim.exit': '7@100ms' })).stderr, /shop_api: exited with code 7/)
    await ok(deployer, 'DELETE', '/services/shop_api')
  })

  await t.test('the audit log has calls to the engine, no bodies, and survives a flood', async () => {
    await leader.docker.ok('volume create plain')
    await eventually('the record', async () =>
      (await audit(`user=${userInfo().username}`)).some((one) => one.action === 'create volume'),
    )
    const summary = async () =>
      (await audit('user=ci')).flatMap(({ time, action }) =>
        action === 'further requests' ? [] : `${time} ${action}`,
      )
    const before = await summary()
    await Promise.all(Array.from({ length: 40 }, (_, at) => viaFollower('GET', `/images/${at}/json`)))
    const after = await summary()
    assert.deepEqual(
      before.filter((record) => !after.includes(record)),
      [],
    )
    assert.doesNotMatch(JSON.stringify(await audit('')), /hunter2|docker\.sock/)
  })

  await t.test(
    'the dashboard shows who changed what, and only what the role can do',
    { skip: needs('chromium') },
    async (t) => {
      const { ui, url, origin } = await startUi(asCi.DOCKER_HOST, ['--no-browser'], asCi)
      t.after(() => ui.signal('SIGTERM'))
      const browser = await TestBrowser.start()
      t.after(() => browser.stop())
      const { page } = browser
      const shows = (text: string) => page.locator('main', { hasText: text }).waitFor()
      await page.goto(url)
      await shows('Capacity')
      const { ID } = await ok(admin, 'GET', '/services/shop_web')
      const pages = {
        '/swarm': 'Swarm',
        [`/services/${ID}`]: 'Change image',
        '/changes': 'shop_web created',
        '/stacks/shop': 'shop_api exited with code 7',
        '/audit': 'deploy stack shop',
      }
      for (const [path, text] of Object.entries(pages)) {
        await page.goto(`${origin}/ui${path}`)
        await shows(text)
        assert.doesNotMatch(
          await page.locator('main').innerText(),
          /Rebalance|secret tokens|Health|zebra_web created/,
        )
      }
      assert.deepEqual(await browser.violations(), [])
      assert.deepEqual(browser.errors, [])
    },
  )

  // `unit/routes/users` tests how soon streams end, with a simulated clock.
  await t.test('the streams of a removed user end on every manager', async () => {
    const paths = ['/services/shop_web/logs?stdout=1&follow=1', '/events', '/skep/v1/watch']
    const streams = await Promise.all(ports.flatMap((to) => paths.map((path) => openAs(ci, to, 'GET', path))))
    for (const { statusCode } of streams) assert.equal(statusCode, 200)
    const ends = [
      ...streams.map((one) => new Promise((resolve) => finished(one.resume(), resolve))),
      once(await openWatch(), 'close'),
    ]
    await ok(admin, 'DELETE', '/skep/v1/users/ci')
    const removalMs = performance.now()
    await Promise.all(ends)
    const delayMs = Math.round(performance.now() - removalMs)
    t.diagnostic(`the last stream ended ${delayMs} ms after the removal`)
    assert.equal((await viaFollower('GET', '/services')).status, 401)
  })
})
