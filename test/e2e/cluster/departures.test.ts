import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'

interface ListedNode {
  readonly ID: string
  readonly Spec: { readonly Role: string }
  readonly Status: { readonly State: string }
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string }
}

async function call({ name, skepd }: ClusterNode, method: string, path: string, body?: unknown) {
  const reply = await skepd.request(method, path, body === undefined ? {} : { body })
  assert.ok(reply.status < 300, `${name}: ${method} ${path} is answered ${reply.status} ${reply.text}`)
  return reply.text === '' ? undefined : reply.json()
}

async function list(node: ClusterNode): Promise<readonly ListedNode[]> {
  return (await call(node, 'GET', '/nodes')) as ListedNode[]
}

async function idOf(node: ClusterNode): Promise<string> {
  return ((await call(node, 'GET', '/info')) as { Swarm: { NodeID: string } }).Swarm.NodeID
}

/** Creates configs through all nodes concurrently, and ignores refusals. Returns a function that stops it. */
function writeAtAll(cluster: TestCluster): () => Promise<void> {
  const end = new AbortController()
  const writers = cluster.nodes.flatMap((node) =>
    ['a', 'b', 'c'].map(async (writer) => {
      const Data = Buffer.alloc(2000, writer).toString('base64')
      for (let number = 0; !end.signal.aborted; number++) {
        const Name = `${node.name}-${writer}-${number}-${performance.now()}`
        const { status } = await node.skepd.request('POST', '/configs/create', { body: { Name, Data } })
        if (status !== 201) await new Promise((resolve) => setTimeout(resolve, 20))
      }
    }),
  )
  return async () => {
    end.abort()
    await Promise.all(writers)
  }
}

test('a leader leaves three managers during writes, remains no voter, and rejoins at once', async (t) => {
  const cluster = await TestCluster.start(3)
  let stopWriting = () => Promise.resolve()
  t.after(async () => {
    try {
      await stopWriting()
    } finally {
      await cluster.stop()
    }
  })
  const addresses = ({ address, clusterAddr }: ClusterNode) => ({
    ListenAddr: clusterAddr,
    AdvertiseAddr: address,
  })
  const one = cluster.node(1)
  await call(one, 'POST', '/swarm/init', addresses(one))
  const { JoinTokens } = (await call(one, 'GET', '/swarm')) as { JoinTokens: { Manager: string } }
  /** Returns the ID of the leader. */
  const threeVoters = () =>
    eventually('three managers that vote', async () => {
      const managers = (await list(one)).filter(({ ManagerStatus }) => ManagerStatus !== undefined)
      const reachable = managers.filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable')
      return reachable.length === 3 && managers.find(({ ManagerStatus }) => ManagerStatus?.Leader)?.ID
    })
  const join = async (node: ClusterNode, via: ClusterNode) => {
    const body = { ...addresses(node), RemoteAddrs: [via.clusterAddr], JoinToken: JoinTokens.Manager }
    const { status, text } = await node.skepd.request('POST', '/swarm/join', { body })
    // On a busy machine, the call times out and the join continues. `threeVoters` shows that it ends.
    assert.ok(status === 200 || text.includes('Timeout was reached before node joined'), text)
  }
  for (const number of [2, 3]) await join(cluster.node(number), one)
  stopWriting = writeAtAll(cluster)

  const leaderId = await threeVoters()
  const ids = await Promise.all(cluster.nodes.map(idOf))
  const leader = cluster.node(ids.indexOf(leaderId) + 1)
  const [other = one] = cluster.nodes.filter((node) => node !== leader)
  await call(leader, 'POST', '/swarm/leave?force=1')
  const left = (await list(other)).find(({ ID }) => ID === leaderId)
  assert.equal(left?.ManagerStatus, undefined, `${leader.name} stays as a voter`)
  assert.equal(left?.Spec.Role, 'worker')
  // Rejoin immediately, while the other managers may still be processing the departure.
  await join(leader, other)
  await threeVoters()
})
