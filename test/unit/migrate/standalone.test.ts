import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { DaemonError } from '../../../src/client/daemon-client.js'
import { sleep } from '../../../src/env/env.js'
import type { DockerApi } from '../../../src/migrate/docker-api.js'
import {
  checkStandalone,
  mergeStandalone,
  resumeInOrder,
  resumeStandalone,
  surveyStandalone,
  suspendStandalone,
} from '../../../src/migrate/host/standalone.js'
import { engineEndpoint } from '../../../src/node/attachments/requests.js'
import { decodeBody } from '../../../src/routes/decode/body.js'
import { taskIdLabel } from '../../../src/worker/executor/container-config.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { fakeApi } from './fixture.js'

interface FakeContainer {
  readonly Id: string
  readonly Labels?: Readonly<Record<string, string>>
  readonly HostConfig: Record<string, unknown>
  readonly Networks: Map<string, object>
  State: string
}

const aContainer = (Id: string, fields: Partial<FakeContainer> = {}): FakeContainer => ({
  Id,
  State: 'running',
  HostConfig: {},
  Networks: new Map([['bridge', { Aliases: null }]]),
  ...fields,
})
const inFront = (endpoint: object = { EndpointID: 'e' }) => new Map([['front', endpoint]])

/** An engine in Docker's swarm, with the swarm network `front`. */
function anEngine(...containers: readonly FakeContainer[]) {
  const api = fakeApi((_method, { pathname, searchParams }, body = {}) => {
    const [, kind, id = '', action] = pathname.split('/')
    const { Container = id, EndpointConfig = {} } = body as { Container?: string; EndpointConfig?: object }
    if (kind === 'networks' && id === '')
      return [
        { Id: '0123', Name: 'bridge', Scope: 'local', Driver: 'bridge' },
        { Id: 'abcdef', Name: 'front', Scope: 'swarm', Driver: 'overlay' },
      ]
    if (id === 'json') {
      const { status } = JSON.parse(searchParams.get('filters') ?? '') as { status: string[] }
      const listed = containers.filter(({ State }) => status.includes(State))
      return listed.map((one) => ({ ...one, Names: [`/${one.Id}`], Image: '', ImageID: '' })).reverse()
    }
    const container = containers.find(({ Id }) => Id === Container) ?? assert.fail(pathname)
    const { State: Status, HostConfig, Networks } = container
    if (action === 'stop' || action === 'start') container.State = action === 'stop' ? 'exited' : 'running'
    if (action === 'update') Object.assign(HostConfig, body)
    if (action === 'disconnect') Networks.delete(id)
    if (action === 'connect') Networks.set(id, EndpointConfig)
    const NetworkSettings = { Networks: Object.fromEntries(Networks) }
    return { State: { Status, ExitCode: 3 }, HostConfig: { ...HostConfig }, NetworkSettings }
  })
  const engine: DockerApi = {
    ...api,
    async get(path, shape) {
      const value = decodeBody(shape.schema, Buffer.from(JSON.stringify(await api.send('GET', path))))
      return shape.validate(value) ? value : assert.fail(shape.errors(value))
    },
  }
  return { engine, survey: async () => (await surveyStandalone(engine)).containers }
}

describe('standalone containers', () => {
  const mixed = () =>
    anEngine(
      aContainer('task', { Labels: { [taskIdLabel]: 'a' } }),
      aContainer('plain'),
      aContainer('stopped', { State: 'exited' }),
      aContainer('crashing', { State: 'restarting' }),
      aContainer('paused', { State: 'paused' }),
      aContainer('once', { HostConfig: { AutoRemove: true } }),
      aContainer('attached', { HostConfig: { NetworkMode: 'front' }, Networks: inFront() }),
      aContainer('by-id', { HostConfig: { NetworkMode: 'abc' }, Networks: inFront() }),
      aContainer('sidecar', { HostConfig: { NetworkMode: 'container:attached' }, Networks: new Map() }),
      aContainer('sniffer', { HostConfig: { NetworkMode: 'container:task' } }),
      aContainer('debugger', { HostConfig: { PidMode: 'container:once' } }),
    )

  it('return oldest first, and wait for the swarm only if they need it', async () => {
    const returning = (await mixed().survey()).filter(({ returns }) => returns)
    assert.deepEqual(
      returning.map(({ name, needsSwarm }) => `${name} ${needsSwarm}`),
      ['plain false', 'crashing false', 'attached true', 'sidecar true'],
    )
  })

  it('are named if they cannot return', async () => {
    const { lostContainers } = await surveyStandalone(mixed().engine)
    assert.deepEqual(
      lostContainers.map(({ name, reason }) => `${name}: ${/paused|--rm|ID|namespace/.exec(reason)?.[0]}`),
      ['paused: paused', 'once: --rm', 'by-id: ID', 'sniffer: namespace', 'debugger: namespace'],
    )
  })

  for (const Name of ['no', 'always', 'unless-stopped', 'on-failure']) {
    it(`with the policy ${Name} run afterwards only if they ran before, also after a repeated step`, async () => {
      const RestartPolicy = { Name, MaximumRetryCount: 2 }
      const all = ['running', 'exited', 'paused'].map((State) =>
        aContainer(State, { State, HostConfig: { RestartPolicy } }),
      )
      const { engine, survey } = anEngine(...all)
      const first = await survey()
      await suspendStandalone(engine, first)
      for (const { State, HostConfig } of all)
        assert.match(`${State} ${JSON.stringify(HostConfig)}`, /^exited .*"Name":"no"/)
      for (const container of mergeStandalone(first, await survey()))
        await resumeStandalone(engine, engine, container)
      assert.deepEqual(
        all.map(({ State, HostConfig }) => [State, HostConfig]),
        ['running', 'exited', 'exited'].map((State) => [State, { RestartPolicy }]),
      )
    })
  }

  it("start through skepd if they are in one of Skep's networks", async () => {
    const { engine, survey } = anEngine(aContainer('plain'), aContainer('attached', { Networks: inFront() }))
    const calls: string[] = []
    const skepd = fakeApi((_method, { pathname }) => calls.push(pathname))
    for (const container of await survey()) await resumeStandalone(engine, skepd, container)
    assert.deepEqual(calls, ['/containers/attached/start'])
  })

  const settings = { Aliases: ['alias'], IPAMConfig: null }
  const ofSkep = engineEndpoint(
    { network: 'front', networkId: 'abcdef', settings },
    { IPAMConfig: { IPv4Address: '10.0.1.7' } },
  )
  for (const State of ['running', 'exited']) {
    it(`that were ${State} under Skep return to Docker's network with the user's settings`, async () => {
      const container = aContainer('attached', { State, Networks: new Map([['front.abcdef', ofSkep]]) })
      const { engine, survey } = anEngine(container)
      const [saved = assert.fail()] = await survey()
      await suspendStandalone(engine, [saved])
      await resumeStandalone(engine, engine, saved)
      assert.deepEqual([container.State, container.Networks], [State, inFront(settings)])
    })
  }

  it('get a network back that an interrupted step has disconnected', async () => {
    const container = aContainer('attached', { Networks: inFront(ofSkep) })
    const { engine, survey } = anEngine(container)
    const first = await survey()
    container.Networks.clear()
    const [saved = assert.fail()] = mergeStandalone(first, await survey())
    await resumeStandalone(engine, engine, saved)
    assert.deepEqual([saved.needsSwarm, container.Networks], [true, inFront(settings)])
  })

  it('cause a warning if they lack a network in the end, or have exited', async () => {
    const container = aContainer('app', { Networks: inFront() })
    const { engine, survey } = anEngine(container)
    const [saved = assert.fail()] = await survey()
    assert.deepEqual(await checkStandalone(engine, saved), [])
    container.Networks.set('front', { EndpointID: '' })
    assert.match((await checkStandalone(engine, saved)).join(), /'docker network connect front app'/)
    container.State = 'exited'
    assert.match((await checkStandalone(engine, saved)).join(), /exited with code 3/)
  })
})

describe('a swarm that refuses to start a standalone container', () => {
  /** Resumes `db` and `app`. Returns the names of those that run, then the warnings. Each refusal takes `refusalMs`. */
  async function resumeBoth(refusalMs: number, refuses: (path: string, elapsedMs: number) => boolean) {
    const env = new SimulatedEnv()
    const startMs = env.monotonicMs()
    const { engine, survey } = anEngine(...['db', 'app'].map((id) => aContainer(id, { Networks: inFront() })))
    const swarm = fakeApi(async (_method, { pathname }) => {
      if (!refuses(pathname, env.monotonicMs() - startMs)) return
      await sleep(env, refusalMs)
      throw new DaemonError(500, 'refused')
    })
    const resumed = resumeInOrder(env, engine, swarm, await survey())
    await env.advanceAsync(120_000)
    const { running, warnings } = await resumed
    return [...running.map(({ name }) => name), ...warnings]
  }

  it('is asked again while it elects a leader', async () => {
    assert.deepEqual(await resumeBoth(1, (_path, elapsedMs) => elapsedMs < 25_000), ['db', 'app'])
  })

  it('is asked again if dockerd takes 20 s for each refusal', async () => {
    assert.deepEqual(await resumeBoth(20_000, (_path, elapsedMs) => elapsedMs < 70_000), ['db', 'app'])
  })

  it('is asked again for the next container, after one that never starts', async () => {
    let attempts = 0
    assert.deepEqual(await resumeBoth(1, (path) => path.includes('/db/') || ++attempts === 1), [
      'app',
      'container db could not be restored: refused',
    ])
  })
})
