import assert from 'node:assert/strict'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

test('a join that takes more than 20 s continues in the background', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.start(2)
  const [one, two] = [cluster.node(1), cluster.node(2)]
  const resume = () => process.kill(one.skepd.pid, 'SIGCONT')
  t.after(async () => {
    try {
      resume()
    } finally {
      await cluster.stop()
    }
  })
  await cluster.init()
  const line = cluster.joinLine(2, await cluster.token('worker'))
  const localState = async () => (await two.docker.ok('info --format {{.Swarm.LocalNodeState}}')).trim()

  // A stopped manager accepts connections, but never responds.
  process.kill(one.skepd.pid, 'SIGSTOP')
  const startMs = performance.now()
  assert.equal(
    await two.docker.fails(line),
    'Error response from daemon: Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "docker info" command to see the current swarm status of your node.\n',
  )
  const tookMs = performance.now() - startMs
  assert.ok(tookMs >= 20_000, `it took ${tookMs} ms`)
  assert.equal(await localState(), 'pending')
  assert.match(await two.docker.fails(line), /This node is already part of a swarm/)
  resume()
  await eventually('node-2 to have joined', async () => (await localState()) === 'active')
  assert.deepEqual(await cluster.list(), ['node-1 ready active leader', 'node-2 ready active'])
})

test('a manager whose port is taken leaves nothing in the swarm', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.start(2)
  t.after(() => cluster.stop())
  await cluster.init()
  const two = cluster.node(2)
  const other = createServer().listen(cluster.port, two.address)
  t.after(() => other.close())
  await eventually('the port to be taken', () => other.listening)
  assert.match(
    await two.docker.fails(cluster.joinLine(2, await cluster.token('manager'))),
    new RegExp(`could not listen on ${two.clusterAddr} for cluster traffic: .*EADDRINUSE`),
  )
  assert.deepEqual(await cluster.list(), ['node-1 ready active leader'])
  await cluster.join(2, 'worker')
  assert.deepEqual(await cluster.list(), ['node-1 ready active leader', 'node-2 ready active'])
})

test('a manager is a voter when its join returns, and is active when it responds after a restart', async (t) => {
  const cluster = await TestCluster.start(3)
  t.after(() => cluster.stop())
  // Call the API directly, because the CLI's exit would give the manager extra time.
  const call = async (number: number, method: string, path: string, body?: object) => {
    const reply = await cluster.node(number).skepd.request(method, path, { body })
    assert.equal(reply.status, 200, reply.text)
    return reply.text
  }
  const addresses = (number: number) => ({ ListenAddr: cluster.node(number).clusterAddr })
  await call(1, 'POST', '/swarm/init', addresses(1))
  const JoinToken = /"Manager":"([^"]+)"/.exec(await call(1, 'GET', '/swarm'))?.[1]
  for (const number of [2, 3]) {
    await call(number, 'POST', '/swarm/join', {
      ...addresses(number),
      JoinToken,
      RemoteAddrs: [cluster.node(1).clusterAddr],
    })
  }
  await cluster.node(1).skepd.kill()
  await eventually('a new leader', () => call(3, 'GET', '/nodes'))
  await cluster.node(1).skepd.restart()
  assert.match(await call(1, 'GET', '/info'), /"LocalNodeState":"active"/)
})
