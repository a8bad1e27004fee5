import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findProblems } from '../../../src/manager/problems/index.js'
import { existingCluster } from '../../../src/model/cluster-of.js'
import { latestClusterVersion } from '../../../src/model/cluster-version.js'
import { firstSeed, seedCount } from '../seeds.js'
import type { Cluster } from './cluster.js'
import { Invariants } from './invariants.js'
import { Operator } from './operator.js'
import * as program from './program.js'
import { simulateHistory } from './simulation.js'
import { pause } from './world.js'

const build = { ...program, clusterVersion: latestClusterVersion }

async function play(cluster: Cluster): Promise<void> {
  const { world } = cluster
  const operator = new Operator(cluster, new Invariants(cluster))
  await operator.init(build)
  for (const role of ['manager', 'manager'] as const) await operator.join(build, role)

  const chat = { status: 200, lines: [] as string[], ids: [] as string[] }
  cluster.network.web.request = ({ url, body = '' }) => {
    assert.equal(url, 'https://chat.example.org/hooks/KEY')
    const { text, id } = JSON.parse(body) as { text: string; id: string }
    chat.ids.push(id)
    if (chat.status === 200) chat.lines.push(...text.split('\n').slice(1))
    return Promise.resolve({ status: chat.status, headers: {}, body: '' })
  }
  /** Returns the first words of the lines that the chat gets during the next seconds. */
  const heardIn = async (seconds: number) => {
    await pause(world, seconds * 1000)
    return chat.lines.splice(0).map((line) => line.split(' ').slice(0, 4).join(' '))
  }
  const leader = () => cluster.leader ?? assert.fail('no leader')
  const problemKinds = () => {
    const { view, clock } = leader().manager ?? assert.fail()
    const facts = { view, nowMs: clock.nowMs(), unixMs: 0, hasLeader: true, managerStatus: () => undefined }
    return findProblems(facts).open.map(({ kind }) => kind)
  }
  const create = (Name: string, exit: string) =>
    cluster.call(Name, ({ control }) => {
      const ContainerSpec = { Image: 'app', Labels: { 'skep.sim.exit': exit } }
      return control.createService({ spec: { Name, TaskTemplate: { ContainerSpec } } })
    })
  const remove = (id: string) => cluster.call(id, ({ control }) => control.removeService({ id }))

  await cluster.call('label', ({ view, control }) => {
    const { version, spec } = existingCluster(view)
    const rotation = { rotateWorkerToken: false, rotateManagerToken: false, rotateManagerUnlockKey: false }
    const Labels = { 'skep.notify': 'https://chat.example.org/hooks/KEY' }
    return control.updateSwarm({ version, spec: { ...spec, Labels }, ...rotation })
  })
  await create('brief', '1@1s')
  await create('crashes', '1@2s')
  assert.deepEqual(await heardIn(40), [])
  await remove('brief')
  assert.deepEqual(await heardIn(45), ['Problem: service crashes is'])

  // A new spec gives the problem a new ID, but the trouble is the same.
  const relabelled = await cluster.call('relabel', ({ view, control }) => {
    const { id, version, spec } = view.services.by('name', 'crashes')[0] ?? assert.fail()
    return control.updateService({
      id,
      version,
      spec: { ...spec, Labels: { team: 'shop' } },
      registryAuthFrom: 'spec',
      rollback: 'none',
    })
  })
  assert.ok(relabelled)
  const first = leader()
  first.kill()
  await pause(world, 10_000)
  await first.start()
  assert.deepEqual(await heardIn(85), [], 'the new leader has repeated something')

  chat.status = 503
  chat.ids.length = 0
  await remove('crashes')
  assert.deepEqual([await heardIn(95), problemKinds()], [[], ['notify-failed']])
  chat.status = 200
  assert.deepEqual([await heardIn(40), problemKinds()], [['Ended: service crashes is'], []])
  assert.ok(chat.ids.length > 2)
  assert.equal(new Set(chat.ids).size, 1)

  const lost = cluster.machines.filter((machine) => machine !== leader())
  for (const machine of lost) machine.kill()
  assert.deepEqual(await heardIn(75), ['Problem: the swarm has'])
  await Promise.all(lost.map((machine) => machine.start()))
  assert.deepEqual(await heardIn(85), ['Ended: the swarm has'])
}

test('the chat hears once of each lasting problem, while leaders and the chat fail', async () => {
  for (let seed = firstSeed; seed < firstSeed + seedCount(1); seed++) {
    const { failure } = await simulateHistory(seed, play)
    assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
  }
})
