import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { test } from 'node:test'
import { Fleet } from '../../../src/cli/sim/fleet.js'
import { PortCluster } from '../../lib/cluster/cluster-port.js'
import { eventually } from '../../lib/eventually.js'
import { realEnv } from '../../lib/cluster/real-env.js'

// The join rate depends mostly on the connections per node and on the leader's log entries. These ceilings are the
// current costs of one join. Unlike timings, counts are the same on every machine.

const ceilings = { connections: 3, entries: 2, kilobytes: 15 }
const nodeCount = 4

test('a join, from the request for the root to the first session, stays within its budget', async (t) => {
  // OpenSSL compares dates with the machine's clock.
  const env = realEnv
  const cluster = await PortCluster.found(env)
  const fleets: Fleet[] = []
  t.after(async () => {
    await Promise.all(fleets.map((fleet) => fleet.leave()))
    await cluster.close()
  })
  const { leader, address: manager } = cluster
  const [{ joinTokens } = { joinTokens: { worker: '' } }] = leader.view.clusters.list()
  const shape = { cpus: 1, memoryBytes: 2 ** 30, labels: [] }
  /**
   * Joins one node.
   * @returns the latest log entry that changed a node.
   */
  const join = async () => {
    const names = [`node-${fleets.length + 1}`]
    const fleet = new Fleet(env, { names, shape, manager, token: joinTokens.worker, randomInt: () => 0 })
    fleets.push(fleet)
    await fleet.join(new AbortController().signal, () => undefined)
    await eventually('the node to be ready', () => {
      const ready = leader.view.nodes.list().filter(({ status }) => status.state === 'ready')
      return ready.length === fleets.length
    })
    return Math.max(...leader.view.nodes.list().map(({ version }) => version))
  }
  const sockets: Socket[] = []
  const onSocket = (message: unknown) => void sockets.push((message as { readonly socket: Socket }).socket)

  const before = await join()
  subscribe('net.server.socket', onSocket)
  t.after(() => unsubscribe('net.server.socket', onSocket))
  let latest = before
  for (let count = 0; count < nodeCount; count++) latest = await join()

  const bytes = sockets.reduce((sum, { bytesRead, bytesWritten }) => sum + bytesRead + bytesWritten, 0)
  const actual = {
    connections: sockets.length / nodeCount,
    entries: (latest - before) / nodeCount,
    kilobytes: bytes / nodeCount / 1000,
  }
  const names = Object.keys(ceilings) as (keyof typeof ceilings)[]
  const above = names.filter((name) => actual[name] > ceilings[name])
  assert.deepEqual(above, [], `${JSON.stringify(actual)} for each, but at most ${JSON.stringify(ceilings)}`)
})
