import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { stolenCredentials } from '../../lib/attacks/attacker.js'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { badReplies } from '../../lib/fuzz/bad-replies.js'
import { fuzz, type Attack } from '../../lib/fuzz/fuzz.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { httpRequest, type HttpSample } from '../../lib/fuzz/http.js'
import { below, pick } from '../../lib/fuzz/mutations.js'
import { HostileWorker } from '../../lib/attacks/hostile-worker.js'
import { needs } from '../../lib/needs.js'
import { realEnv } from '../../lib/cluster/real-env.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'
import { FrameType } from '../../../src/wire/rpc/channel.js'
import { frameBytes } from '../../lib/fakes/calls.js'

// `unit/wire/calls` gives each bad reply to each call of the table. This test shows what real managers do with them.

const container = `/containers/${HostileWorker.containerId}`
const execId = 'ab'
/** No request starts this exec. A manager does not ask the worker about an exec whose output broke off. */
const unstartedExecId = 'cd'
const upgrade = ['Connection: Upgrade', 'Upgrade: tcp']
const withVolume = (name: string) => ({
  Name: name,
  TaskTemplate: {
    ContainerSpec: { Image: 'busybox', Mounts: [{ Type: 'volume', Source: name, Target: '/a' }] },
  },
})

/** The API requests that make a manager call the hostile worker. */
const requests: readonly HttpSample[] = [
  ...['json', 'logs?stdout=1', 'top', 'stats', 'changes'].map((verb) => ({
    line: `GET ${container}/${verb}`,
  })),
  { line: `POST ${container}/exec`, body: { Cmd: ['ls'] } },
  { line: `POST ${container}/resize?h=1&w=1` },
  { line: `POST ${container}/attach?stream=1` },
  { line: `POST ${container}/attach?stream=1`, headers: upgrade },
  { line: `GET /exec/${unstartedExecId}/json` },
  { line: `POST /exec/${execId}/resize?h=1&w=1` },
  { line: `POST /exec/${execId}/start`, body: {}, headers: upgrade },
  { line: `GET /skep/v1/exec/${execId}/ws`, messages: [] },
  { line: 'GET /skep/v1/usage' },
  { line: 'GET /skep/v1/usage/history' },
  { line: 'GET /skep/v1/volumes' },
  { line: 'GET /skep/v1/doctor?all=true' },
  { line: 'POST /skep/v1/volumes/use?volume=data&node=evil' },
]

const respond =
  (status: number, body: object): HostileWorker['onCall'] =>
  (_call, connection) =>
    connection.write(
      Buffer.concat([
        frameBytes(FrameType.Message, JSON.stringify({ status, mediaType: 'application/json' })),
        frameBytes(FrameType.Chunk, JSON.stringify(body)),
        frameBytes(FrameType.End, ''),
      ]),
    )

test('managers withstand any reply of a worker', { skip: needs('cli', 'schedstat') }, async (t) => {
  const { gaugeOf } = await installGauges(t)
  const cluster = await TestCluster.swarm(3, { managers: 2 })
  t.after(() => cluster.stop())
  const managers = [cluster.node(1), cluster.node(2)]
  const [leader, follower] = [cluster.node(1), cluster.node(2)]
  const token = await cluster.token('worker')
  const address = { host: follower.address, port: cluster.port }
  const evil = await HostileWorker.connect(
    address,
    await stolenCredentials({ address, token, availability: 'active' }),
  )
  t.after(() => evil.stop())

  await leader.docker.ok('service create -d --name victim --constraint node.hostname==evil busybox')
  await leader.docker.ok('service create -d --name honest --constraint node.hostname==node-3 busybox')
  for (const Id of [execId, unstartedExecId]) {
    evil.onCall = respond(201, { Id })
    for (const { skepd } of managers)
      await eventually('an exec on the hostile worker', async () => {
        return (await skepd.request('POST', `${container}/exec`, { body: {} })).status === 201
      })
  }
  const elections = () => managers.map(({ skepd }) => skepd.log().match(/leader|election/g)?.length)
  const electionsBefore = elections()

  const attack = (
    manager: ClusterNode,
    request: HttpSample,
    manner: string,
    seed: number,
    holdMs = 50,
  ): Attack => ({
    name: `${manner} for ${request.line} on ${manager.name}`,
    run: async (victim) => {
      // A repeated attack must be the same, because only its best run counts.
      const random = seededRandom(seed)
      let isCalled = false
      evil.onCall = (call, connection) => {
        isCalled = true
        badReplies[manner]?.({ env: realEnv, call, connection, random })
      }
      const client = connect(manager.skepd.socketPath).on('error', () => undefined)
      client.write(httpRequest(request))
      // Half of the clients do not read, so that the manager would have to keep what the worker sends.
      if (random() < 0.5) client.resume()
      try {
        await eventually('the call', () => isCalled)
        const untilMs = performance.now() + holdMs
        await victim.settle(() => performance.now() > untilMs)
        await victim.assertBounded()
      } finally {
        client.destroy()
        evil.hangUp()
      }
    },
  })
  const manners = Object.keys(badReplies)
  // Each bad reply goes to the two requests with the largest replies that a manager parses, and to the terminal.
  const fixed = requests
    .filter(({ line }) => /containers.*json|ws$|volumes$/.test(line))
    .flatMap((request) =>
      manners.map((manner, at) => attack(at % 2 ? leader : follower, request, manner, at)),
    )
  await fuzz(t, 'replies of a worker', {
    gauges: await Promise.all(managers.map(({ skepd }) => gaugeOf(skepd.pid))),
    log: () => managers.map(({ skepd }) => skepd.log()).join(),
    attacks: {
      fixed,
      random: (random) => {
        const [manager, request, manner] = [
          pick(random, managers),
          pick(random, requests),
          pick(random, manners),
        ]
        const seed = below(random, 1e6)
        // A few attacks last long enough to show a slow leak.
        return attack(manager, request, manner, seed, seed % 10 === 0 ? 1000 : undefined)
      },
    },
    serves: () => follower.docker.ok('node ls'),
  })

  await t.test('a client that leaves a quiet stream closes its tunnel', async () => {
    for (const request of requests.filter(({ line }) => /logs|attach|start|ws$/.test(line))) {
      const status = request.headers === undefined && request.messages === undefined ? 200 : 101
      evil.onCall = (_call, connection) =>
        connection.write(frameBytes(FrameType.Message, JSON.stringify({ status })))
      const client = connect(leader.skepd.socketPath).on('error', () => undefined)
      client.resume().write(httpRequest(request))
      await eventually('the tunnel', () => evil.connections.size === 1 && client.bytesRead > 0)
      client.destroy()
      await eventually(`the tunnel of ${request.line} to close`, () => evil.connections.size === 0)
    }
  })

  await t.test('the worker cannot name another container as its own', async () => {
    evil.onCall = respond(200, { Id: 'another' })
    assert.equal(
      (await leader.docker.ok(`inspect -f {{.Id}} ${HostileWorker.containerId}`)).trim(),
      HostileWorker.containerId,
    )
  })

  await t.test("other nodes' work goes on while the worker answers nothing", async () => {
    evil.onCall = () => undefined
    const waiting = requests.map((request) => {
      const client = connect(leader.skepd.socketPath).on('error', () => undefined)
      client.write(httpRequest(request))
      return client
    })
    t.after(() => waiting.forEach((client) => client.destroy()))
    const task = (await leader.docker.ok('service ps -q --no-trunc honest')).trim()
    await leader.docker.ok(`logs honest.1.${task}`)
    const spec = withVolume('data2')
    const Placement = { Constraints: ['node.hostname!=evil'] }
    const body = { ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } }
    assert.equal((await follower.skepd.request('POST', '/services/create', { body })).status, 201)
    await eventually('the new service to run', async () =>
      /Running.*Running/.test(await leader.docker.ok('service ps data2')),
    )
  })
  assert.ok(electionsBefore.every(Boolean))
  assert.deepEqual(elections(), electionsBefore)
})
