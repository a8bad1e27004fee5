// The join of `skep host add`, between a real manager and a scripted host whose request times out.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { certificateIdentity, parseCertificate } from '../../../src/ca/index.js'
import { joinSwarm } from '../../../src/cli/host/join.js'
import { examineSwarm } from '../../../src/cli/host/swarm.js'
import { DaemonClient, DaemonError } from '../../../src/client/daemon-client.js'
import { parseHostPort } from '../../../src/node/cluster-port/addresses.js'
import { call } from '../../../src/routes/call.js'
import { stolenCredentials } from '../../lib/attacks/attacker.js'
import { TestCluster } from '../../lib/cluster/cluster.js'

test('a join that has timed out', async (t) => {
  const cluster = await TestCluster.start(1)
  t.after(() => cluster.stop())
  const { skepd, clusterAddr } = cluster.node(1)
  const manager = new DaemonClient(skepd.host)
  await call(manager, 'POST /swarm/init', { json: { ListenAddr: clusterAddr, AdvertiseAddr: clusterAddr } })
  const token = (await call(manager, 'GET /swarm')).JoinTokens.Worker
  const address = parseHostPort(clusterAddr, 0) ?? assert.fail()
  const admit = async () => {
    const { certificatePem } = await stolenCredentials({ address, token, availability: 'active' })
    return certificateIdentity(parseCertificate(certificatePem)).nodeId
  }

  /** @param getId plays the host's contact with the manager. @param end its state after two looks at it. */
  async function join(getId: () => Promise<string>, end: string) {
    const { nodes } = await examineSwarm(manager)
    const NodeID = await getId()
    const host = new DaemonClient(skepd.host)
    const states = ['pending', 'pending']
    let hasLeft = false
    t.mock.method(host, 'read', async () => ({
      Swarm: { NodeID, LocalNodeState: states.shift() ?? end, Error: 'disk full' },
    }))
    t.mock.method(host, 'json', async (_method: string, path: string) => {
      if (path.startsWith('/swarm/join')) throw new DaemonError(503, 'Timeout was reached')
      hasLeft = path.startsWith('/swarm/leave')
    })
    const error = await joinSwarm(manager, host, { ListenAddr: '', AdvertiseAddr: '10.0.0.2' }, nodes).catch(
      String,
    )
    return { error, hasLeft, addedNodes: (await call(manager, 'GET /nodes')).length - nodes.length }
  }

  await t.test('goes on if the manager has admitted the host', async () => {
    assert.deepEqual(await join(admit, 'active'), { error: undefined, hasLeft: false, addedNodes: 1 })
  })

  await t.test('leaves no node behind if it fails later', async () => {
    const error = `Error: cannot join at ${clusterAddr}: disk full`
    assert.deepEqual(await join(admit, 'error'), { error, hasLeft: true, addedNodes: 0 })
  })

  await t.test('ends at once if the host has not reached the manager', async () => {
    const error = `Error: ${clusterAddr} does not respond. Open that port for 10.0.0.2, and run this command again`
    assert.deepEqual(await join(async () => '', 'pending'), { error, hasLeft: true, addedNodes: 0 })
  })
})
