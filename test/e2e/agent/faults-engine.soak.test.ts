import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { FaultyNode } from '../../lib/cluster/faulty-node.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

describe('faults of an engine and of what runs on it', { skip: needs('engine') }, () => {
  let dockerd: Dockerd
  let node: FaultyNode
  before(async () => {
    dockerd = await Dockerd.start()
    await dockerd.importBusybox()
    node = await FaultyNode.start(dockerd)
    for (const name of ['front', 'back']) await node.network(name, `10.${name.length}.0.0/24`)
  })
  after(async () => {
    await node.stop()
    await dockerd.stop()
  })

  const containerOf = async (name: string) => (await node.containers(name))[0]?.Id ?? ''
  const nodeState = async () => {
    const [only] = (await node.skepd.request('GET', '/nodes')).json() as { Status: { State: string } }[]
    return only?.Status.State
  }

  test('a task whose container is removed externally fails with 137 and is replaced', async () => {
    const name = await node.service({})
    const { ID } = await node.runsOnce(name)
    await dockerd.request('DELETE', `/containers/${await containerOf(name)}?force=1`)
    const failed = await node.ended(ID)
    assert.equal(failed.Status.State, 'failed')
    assert.equal(failed.Status.Err, 'task: non-zero exit (137)')
    await node.runsOnce(name)
    await node.removed(name)
  })

  test('a task keeps a container that is renamed externally, even after a restart of skepd', async () => {
    const name = await node.service({})
    const { ID } = await node.runsOnce(name)
    const id = await containerOf(name)
    await dockerd.request('POST', `/containers/${id}/rename?name=other-${name}`)
    await node.skepd.restart('SIGKILL')
    assert.equal((await node.runsOnce(name)).ID, ID)
    await dockerd.request('POST', `/containers/${id}/kill`)
    assert.equal((await node.ended(ID)).Status.Err, 'task: non-zero exit (137)')
    await node.runsOnce(name)
    assert.equal((await node.containers(name)).length, 2)
    await node.removed(name)
  })

  test('a task whose health check begins to hang fails as unhealthy and is replaced', async () => {
    const second = 1e9
    const test = ['CMD-SHELL', 'if [ -e /hang ]; then sleep 1000; fi']
    const Healthcheck = { Test: test, Interval: 0.5 * second, Timeout: 5 * second, Retries: 1 }
    const Command = ['sh', '-c', 'sleep 2; touch /hang; exec sleep 1000']
    const name = await node.service({ Healthcheck, Command, StopSignal: 'SIGKILL' })
    const { ID } = await node.runsOnce(name)
    const failed = await node.ended(ID)
    assert.equal(failed.Status.State, 'failed')
    assert.match(
      failed.Status.Err ?? '',
      /^task: non-zero exit \(137\): dockerexec: unhealthy container \(last check: Health check exceeded timeout \(5s\)/,
    )
    await node.runsOnce(name)
    await node.removed(name)
  })

  test('containers of other nodes stay untouched, and the log names them', async () => {
    const Labels = { 'com.docker.swarm.task.id': 'foreign', 'com.docker.swarm.node.id': 'foreign' }
    const body = { Image: 'busybox:latest', Labels }
    assert.equal((await dockerd.request('POST', '/containers/create?name=foreign', { body })).status, 201)
    await node.skepd.restart('SIGKILL')
    const name = await node.service({})
    await node.runsOnce(name)
    assert.equal((await dockerd.request('GET', '/containers/foreign/json')).status, 200)
    assert.match(node.skepd.log(), /containers of another swarm node.*com\.docker\.swarm\.node\.id=foreign/)
    await node.removed(name)
  })

  test('a slow engine delays neither the API nor the heartbeats', async () => {
    node.proxy.delayMs = 2000
    assert.equal(await nodeState(), 'ready')
    const name = await node.service({})
    await node.runsOnce(name)
    assert.equal(await nodeState(), 'ready')
    node.proxy.delayMs = 0
    await node.removed(name)
  })

  test('an engine that hangs on GET /info delays neither the API of the swarm nor a restart', async () => {
    const name = await node.service({})
    const { ID } = await node.runsOnce(name)
    node.proxy.hanging = /GET \/info/
    const nodeLs = async () => {
      assert.equal(await nodeState(), 'ready')
      const info = (await node.skepd.request('GET', '/info')).json() as { NCPU: number; Warnings: string[] }
      assert.ok(info.NCPU > 0)
      assert.match(info.Warnings.join(), /the container engine is slow to answer/)
    }
    await nodeLs()
    await node.skepd.restart('SIGKILL')
    // A new leader does not know its nodes until they have a session.
    await eventually('the node to have a session', async () => (await nodeState()) === 'ready')
    await nodeLs()
    assert.equal((await node.runsOnce(name)).ID, ID)
    node.proxy.hanging = undefined
    await node.removed(name)
  })

  test('a task whose engine is killed has failed when the engine is back, and is replaced', async () => {
    const name = await node.service({}, { networks: ['front', 'back'] })
    const { ID } = await node.runsOnce(name)
    await dockerd.kill()
    await dockerd.startAgain()
    const failed = await node.ended(ID)
    assert.equal(failed.Status.State, 'failed')
    assert.match(failed.Status.Err ?? '', /task: non-zero exit \(\d+\)/)
    await node.runsOnce(name)
    assert.equal(await nodeState(), 'ready')
    await node.removed(name)
  })

  test('tasks have failed after a crash of the machine, and are replaced', async () => {
    const name = await node.service({}, { networks: ['front', 'back'] })
    const { ID } = await node.runsOnce(name)
    await node.skepd.kill()
    await dockerd.kill('machine')
    await dockerd.startAgain()
    await node.skepd.restart('SIGKILL')
    const ended = await node.ended(ID)
    assert.equal(ended.Status.State, 'failed')
    assert.match(ended.Status.Err ?? '', /task: non-zero exit \(\d+\)/)
    await node.runsOnce(name)
    await node.removed(name)
  })

  test('a skepd that starts before its engine waits for it, and its manager works meanwhile', async () => {
    const name = await node.service({})
    await node.runsOnce(name)
    await node.skepd.kill()
    await dockerd.kill()
    const late = await Skepd.start({ dataRoot: node.skepd.dataRoot, engine: 'auto' })
    try {
      const error = async () => ((await late.request('GET', '/info')).json() as SwarmInfo).Swarm.Error
      const reason = /runs this node's tasks on Docker .* does not answer yet .*skepd --engine simulated/
      assert.match(await error(), reason)
      assert.match(late.log(), reason)
      await eventually('the manager', async () => (await late.request('GET', '/services')).status === 200)
      await dockerd.startAgain()
      await eventually('the node to take up its tasks', async () => (await error()) === '')
      await eventually('a container', async () =>
        (await node.containers(name)).some(({ State }) => State === 'running'),
      )
    } finally {
      await late.stop()
    }
  })
})

interface SwarmInfo {
  readonly Swarm: { readonly Error: string }
}
