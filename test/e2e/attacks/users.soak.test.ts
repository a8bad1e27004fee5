import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, request as httpsRequest } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { TestCluster, type Site } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { firstCandidates, mutate, requestOf, type Candidate } from '../../lib/fuzz/costly-requests.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { pick } from '../../lib/fuzz/mutations.js'
import { needs } from '../../lib/needs.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { addUser, callAs, callAsRoot, ok } from '../../lib/cluster/users.js'
import { shopService } from '../../lib/attacks/escapes.js'
import { firstSeed, seedCount } from '../../sim/seeds.js'

const mutations = seedCount(30, 400)
const clientsPerManager = 8
/** The shortest election timeout, less the time between heartbeats. A longer turn of the leader can cause an election. */
const maxTurnMs = 900

/**
 * The managers get the processor before other programs. Otherwise the tests that run beside this one stretch a short
 * turn of the leader beyond the election timeout, and the attacker gets the blame.
 */
const sites = [1, 2, 3].map((number): Site => ({
  address: `127.0.0.${number}`,
  wrap: (command, ...args) => ['nice', ['-n', '-15', command, ...args]],
}))

interface Measured {
  readonly candidate: Candidate
  readonly status: number
  /** The processor time of all managers, and the longest turn of one. */
  readonly costMs: number
  readonly turnMs: number
}

const describe = ({ candidate, status, costMs, turnMs }: Measured) =>
  `${Math.round(costMs)} ms, longest turn ${Math.round(turnMs)} ms: ${candidate.operation} (${status}) ${candidate.history.join('; ')}`

test(
  `no request of a deployer stalls a manager: seed ${firstSeed}`,
  { skip: needs('cli', 'schedstat') },
  async (t) => {
    const { gaugeOf, directory } = await installGauges(t)
    const cluster = await TestCluster.start(sites, ['--ui', 'full'])
    t.after(() => cluster.stop())
    delete process.env['NODE_OPTIONS']
    await cluster.init()
    for (const number of [2, 3]) await cluster.join(number, 'manager')
    const leader = cluster.node(1)
    const port = await reservePort()
    await skep(leader, ['label', `skep.access.listen=:${port}`])
    const gauges = await Promise.all(cluster.nodes.map(({ skepd }) => gaugeOf(skepd.pid)))
    const admin = callAsRoot(leader.skepd)
    const attacker = await addUser(leader.skepd, 'attacker', 'deploy', ['shop'], 86_400)
    const colleague = await addUser(leader.skepd, 'colleague', 'deploy', ['blog'], 86_400)
    const managers = cluster.nodes.map(({ address: host, skepd }) => ({
      skepd,
      to: { host, port },
      agent: new Agent({ ...attacker, servername: 'localhost', keepAlive: true }),
    }))
    type Manager = (typeof managers)[number]
    t.after(() => managers.forEach(({ agent }) => agent.destroy()))
    for (const { to } of managers)
      await eventually('the port', () => ok(callAs(attacker, to), 'GET', '/version'))

    // The stack starts with costly things to read: half of its tasks, large specs and configs, logs, and a pending task.
    const Labels = { [stackLabel]: 'shop' }
    const Env = Array.from({ length: 200 }, (_, at) => `V${at}=${'a '.repeat(15)}`)
    const Constraints = ['node.labels.a==other_web']
    const Mode = { Replicated: { Replicas: 20 } }
    await ok(
      admin,
      'POST',
      '/services/create',
      shopService('other_web', { Labels: { [stackLabel]: 'other' } }),
    )
    for (const spec of [
      shopService('shop_web', {
        Mode,
        container: { Env, Labels: { 'skep.sim.log': `${'a'.repeat(200)}@1s` } },
      }),
      shopService('shop_stuck', { Mode, container: { Env }, task: { Placement: { Constraints } } }),
      shopService('shop_changing'),
    ])
      await ok(admin, 'POST', '/services/create', spec)
    const Data = Buffer.alloc(900_000).toString('base64')
    for (let at = 0; at < 8; at++)
      await ok(admin, 'POST', '/configs/create', { Name: `shop_c${at}`, Labels, Data })
    await ok(admin, 'POST', '/secrets/create', { Name: 'shop_key', Labels, Data: 'YQ==' })
    await ok(admin, 'POST', '/networks/create', { Name: 'shop_net', Labels, Driver: 'overlay' })
    await ok(admin, 'POST', '/networks/create', { Name: `shop_${'a'.repeat(50)}`, Labels, Driver: 'overlay' })
    const task = await eventually('a task', async () => {
      type Task = { ID: string; Status: { State: string; ContainerStatus: { ContainerID: string } } }
      return (await ok<Task[]>(admin, 'GET', '/tasks')).find(({ Status }) => Status.State === 'running')
    })
    const targets = {
      services: 'shop_web',
      tasks: task.ID,
      containers: task.Status.ContainerStatus.ContainerID,
      stacks: 'shop',
      configs: 'shop_c0',
      secrets: 'shop_key',
      networks: 'shop_net',
      nodes: 'node-1',
      distribution: 'busybox/json',
    }

    /** Reads the response, but only the first bytes of a stream without end. */
    const call = async ({ to, agent }: Manager, method: string, path: string, body?: unknown) => {
      const headers = body === undefined ? {} : { 'Content-Type': 'application/json' }
      const outgoing = httpsRequest({ ...to, agent, method, path, headers }).on('error', () => undefined)
      const [response] = (await once(outgoing.end(JSON.stringify(body)), 'response')) as [IncomingMessage]
      const isEndless = /\/watch|follow=/.test(path) && response.statusCode === 200
      if (isEndless) response.destroy()
      return { status: response.statusCode ?? 0, text: isEndless ? '' : await text(response) }
    }
    let serial = 0
    /** The latest reply with status 500, by operation. Docker also gives that status to some bad requests. */
    const serverErrors = new Map<string, string>()
    const play = async (manager: Manager, candidate: Candidate) => {
      const isUpdate = candidate.operation.endsWith('/:id/update')
      const named = candidate.operation.startsWith('POST')
        ? { ...targets, services: 'shop_changing' }
        : targets
      const { method, path, query, body } = requestOf(candidate, named, ++serial)
      const read = isUpdate ? await call(manager, 'GET', path.replace('/update', '')) : undefined
      const search = new URLSearchParams({
        ...query,
        ...(read && { version: /"Index":(\d+)/.exec(read.text)?.[1] ?? '0' }),
        // The stack has a pending service, so it never converges.
        ...('wait' in query && { timeoutSeconds: '1' }),
        ...(path === '/events' && { until: String(Math.floor(Date.now() / 1000)) }),
      })
      const { status, text: reply } = await call(manager, method, `${path}?${search.toString()}`, body)
      if (status === 500) serverErrors.set(candidate.operation, reply.trim().slice(0, 300))
      const [, id] = status === 201 ? (/"I[Dd]":"(\w+)"/.exec(reply) ?? []) : []
      if (id !== undefined) await call(manager, 'DELETE', path.replace('create', id))
      // A stopped stack would make the other requests cheap.
      if (path.endsWith('/stop')) await call(manager, 'POST', path.replace(/stop$/, 'start'))
      return status
    }
    /** A manager may close a connection that it refuses. */
    const tryToPlay = (manager: Manager, candidate: Candidate) => play(manager, candidate).catch(() => 0)
    const readAll = (read: (gauge: (typeof gauges)[number]) => Promise<number>) =>
      Promise.all(gauges.map(read))

    await t.test('a deployer deploys 30 services with either CLI', async () => {
      for (const [name, pem] of Object.entries(colleague)) writeFileSync(join(directory, `${name}.pem`), pem)
      const file = join(directory, 'compose.yaml')
      const services = Array.from({ length: 30 }, (_, at) => `  s${at}: { image: busybox }`)
      writeFileSync(file, ['version: "3.8"', 'services:', ...services].join('\n'))
      const env = {
        DOCKER_HOST: `tcp://127.0.0.2:${port}`,
        DOCKER_TLS_VERIFY: '1',
        DOCKER_CERT_PATH: directory,
      }
      const follower = cluster.node(2)
      const clis = [
        () => skep(follower, ['deploy', '-d', '-c', file, 'blog'], env),
        () =>
          follower.docker.run(
            ['-H', env.DOCKER_HOST, 'stack', 'deploy', '--resolve-image=never', '-c', file, 'blog'],
            { env },
          ),
      ]
      for (const deploy of clis) {
        const { code, stderr } = await deploy()
        assert.equal(code, 0, stderr)
        await leader.docker.ok('stack rm blog')
        await eventually(
          'the tasks to end',
          async () => !(await admin('GET', '/tasks')).text.includes('blog'),
        )
      }
    })

    const random = seededRandom(firstSeed)
    /** The costliest request of each operation and status. */
    const best = new Map<string, Measured>()
    const ranking = () => [...best.values()].sort((a, b) => b.costMs - a.costMs)
    await t.test('the search for costly requests', async (search) => {
      let longest: Measured | undefined
      const measure = async (candidate: Candidate) => {
        await readAll((gauge) => gauge.longestTurnMs())
        const status = await tryToPlay(pick(random, managers), candidate)
        const costMs = (await readAll((gauge) => gauge.busyMs())).reduce((sum, ms) => sum + ms)
        const measured = {
          candidate,
          status,
          costMs,
          turnMs: Math.max(...(await readAll((gauge) => gauge.longestTurnMs()))),
        }
        const niche = `${candidate.operation} ${status}`
        if (costMs > (best.get(niche)?.costMs ?? 0)) best.set(niche, measured)
        if (measured.turnMs > (longest?.turnMs ?? 0)) longest = measured
      }
      // The first run of a route loads and compiles its code.
      const plain = firstCandidates().filter(({ history }) => history.length === 0)
      for (const manager of managers) for (const candidate of plain) await tryToPlay(manager, candidate)
      for (const candidate of firstCandidates()) await measure(candidate)
      for (let count = 0; count < mutations; count++) {
        // Operations with a spec have the most to mutate.
        const withSpec = ranking().filter(({ candidate }) => Object.keys(candidate.spec).length > 0)
        const { candidate } = pick(random, pick(random, [ranking(), ranking().slice(0, 5), withSpec]))
        await measure(mutate(random, random() < 0.5 ? candidate : mutate(random, candidate)))
      }
      for (const measured of [...ranking().slice(0, 5), ...(longest ? [longest] : [])])
        search.diagnostic(describe(measured))
      for (const [operation, reply] of serverErrors) search.diagnostic(`${operation} (500): ${reply}`)
      assert.ok(longest !== undefined && longest.turnMs < maxTurnMs, longest && describe(longest))
    })

    await t.test('an administrator removes a user during its flood', async () => {
      const all = ranking().map(({ candidate }) => candidate)
      const over = new AbortController()
      let served = 0
      const clients = managers.flatMap((manager) =>
        Array.from({ length: clientsPerManager }, async () => {
          for (; !over.signal.aborted; await setImmediate())
            if ((await tryToPlay(manager, pick(random, all))) > 0) served++
        }),
      )
      try {
        await eventually('the flood', () => served > 100)
        const removed = await skep(cluster.node(2), ['user', 'rm', 'attacker'])
        assert.equal(removed.code, 0, removed.stderr)
      } finally {
        over.abort()
        for (const { agent } of managers) agent.destroy()
        await Promise.all(clients)
      }
      for (const { to } of managers) assert.equal((await callAs(attacker, to)('GET', '/_ping')).status, 401)
    })
  },
)
