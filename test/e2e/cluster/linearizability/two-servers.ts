// Power cuts and partitions on two real hosts with a third vote, while clients write to both.
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { groupBy } from '../../../../src/env/group-by.js'
import type { SwarmState } from '../../../../src/routes/schema/types.js'
import type { ClusterNode } from '../../../lib/cluster/cluster.js'
import { skepPath } from '../../../lib/cluster/programs.js'
import { eventually, waitTimeoutMs } from '../../../lib/eventually.js'
import { seededRandom } from '../../../lib/fakes/simulated-env.js'
import type { Host } from '../../../lib/hosts/host.js'
import type { Cut } from '../../../lib/hosts/switch.js'
import { BackupLab } from '../../../lib/labs/backup-lab.js'
import { firstSeed } from '../../../sim/seeds.js'
import { addRegister, Client, create, verify } from './clients.js'
import { History } from './history.js'
import { judge } from './judge.js'
import { formatTimes } from './report.js'

const clientPauseMs = 60
const attemptEveryMs = 100
const maxHoldMs = 2000

interface Server {
  readonly node: ClusterNode
  readonly host: Host
}

interface Outage {
  /** The servers that may accept writes meanwhile. Empty if the fault may leave the swarm without a quorum. */
  readonly survivors: readonly Server[]
  mend(): Promise<void>
}

type Fault = (leader: Server, follower: Server) => Outage

/** The host stays dark until it is mended, so that no refused connection tells the other one of its end. */
function cutPower({ node, host }: Server): () => Promise<void> {
  host.cut('both')
  const isOff = host.losePower()
  return async () => {
    await isOff
    host.heal()
    await host.startEngine()
    await node.skepd.restart('SIGKILL')
  }
}

function cut({ host }: Server, what: Cut, peer?: Server): () => Promise<void> {
  host.cut(what, peer?.host)
  return () => Promise.resolve(host.heal())
}

/** The third vote is on another machine, which the cuts between the two servers leave alone. */
const faults: Readonly<Record<string, Fault>> = {
  'power cut of the leader': (leader, follower) => ({ survivors: [follower], mend: cutPower(leader) }),
  'power cut of the follower': (leader, follower) => ({ survivors: [leader], mend: cutPower(follower) }),
  'leader cut off': (leader, follower) => ({ survivors: [follower], mend: cut(leader, 'both') }),
  'follower cut off': (leader, follower) => ({ survivors: [leader], mend: cut(follower, 'both') }),
  'partition between the servers': (...both) => ({ survivors: both, mend: cut(both[0], 'both', both[1]) }),
  'no packets to the follower': (...both) => ({ survivors: both, mend: cut(both[0], 'out', both[1]) }),
  'no packets to the leader': (...both) => ({ survivors: both, mend: cut(both[0], 'in', both[1]) }),
  'power cut of both'(leader, follower) {
    const mends = [cutPower(leader), cutPower(follower)]
    return { survivors: [], mend: async () => void (await Promise.all(mends.map((mend) => mend()))) }
  },
}

async function addThirdVote(lab: BackupLab, witness: 'bucket' | 'machine'): Promise<void> {
  await lab.run(`skep backup target ${lab.bucket.url} --credentials aws.ini --key-file backup.key`)
  if (witness === 'bucket') return void (await lab.run('skep label skep.witness=bucket'))
  const join = [
    '--join-token',
    await lab.cluster.token('manager'),
    '--manager',
    lab.cluster.node(1).clusterAddr,
  ]
  lab.hosts.outside.spawn('witness', process.execPath, [
    skepPath,
    'witness',
    '--data-root',
    '/run/witness',
    ...join,
  ])
}

/** Waits until both servers say that the swarm can lose one. Returns the leader and the follower. */
function untilHealthy(servers: readonly Server[]): Promise<readonly [Server, Server]> {
  return eventually('a swarm that can lose a manager', async () => {
    for (const { node } of servers) {
      const { managers, hasLeader } = (
        await node.skepd.request('GET', '/skep/v1/status')
      ).json() as SwarmState
      if (!hasLeader || managers.spare !== 1) return undefined
    }
    const [first = assert.fail(), second = assert.fail()] = servers
    const self = await first.node.skepd.request('GET', `/nodes/${first.node.name}`)
    const { ManagerStatus } = self.json() as { readonly ManagerStatus: { readonly Leader?: boolean } }
    return ManagerStatus.Leader === true ? ([first, second] as const) : ([second, first] as const)
  })
}

/** Starts new writes at short intervals, because one may wait for a lost leader. Resolves when the first succeeds. */
async function untilWritable(history: History, survivors: readonly Server[], round: number): Promise<void> {
  const progress = { hasWritten: false }
  const endMs = performance.now() + waitTimeoutMs
  for (let attempt = 0; !progress.hasWritten; attempt++) {
    assert.ok(performance.now() < endMs, 'no server accepts writes')
    const writes = survivors.map(async ({ node }) => {
      if (await create(history, node, `r${round}-${node.name}-after-${attempt}`)) progress.hasWritten = true
    })
    void Promise.all(writes)
    await sleep(attemptEveryMs)
  }
}

/** Injects random faults, checks the clients' history, and prints the times until writes work again. */
export async function surviveOnTwoServers(t: TestContext, witness: 'bucket' | 'machine', rounds: number) {
  t.diagnostic(`seed ${firstSeed}`)
  const random = seededRandom(firstSeed)
  const lab = new BackupLab('minio')
  t.after(() => lab.stop())
  await lab.boot([1, 2].map(() => ({ engine: 'docker', hasDisk: true })))
  await lab.cluster.form(2)
  await addThirdVote(lab, witness)
  const servers = lab.cluster.nodes.map((node, at) => ({ node, host: lab.hosts.host(at + 1) }))
  const history = new History()
  for (const name of ['register-1', 'register-2']) await addRegister(history, lab.cluster.node(1), name)

  const times: { readonly name: string; readonly writableMs: number }[] = []
  for (let round = 1; round <= rounds; round++) {
    const [leader, follower] = await untilHealthy(servers)
    const clients = servers.map(({ node }) => {
      const names = { own: `r${round}-${node.name}`, contested: `r${round}-contested` }
      return new Client(
        history,
        node,
        names,
        seededRandom(firstSeed + round + Number(node === leader.node) * rounds),
        clientPauseMs,
      )
    })
    try {
      const responses = 3 + random() * 8
      await eventually('clients at work', () => clients.every(({ responded }) => responded >= responses))
      const kinds = Object.entries(faults)
      const [name, strike] = kinds[Math.floor(random() * kinds.length)] ?? assert.fail()
      const atMs = performance.now()
      const outage = strike(leader, follower)
      if (outage.survivors.length > 0) {
        await untilWritable(history, outage.survivors, round)
        times.push({ name, writableMs: performance.now() - atMs })
      }
      await sleep(random() * maxHoldMs)
      await outage.mend()
      await untilHealthy(servers)
    } finally {
      await Promise.all(clients.map((client) => client.stop()))
    }
    // A list of all configs takes long towards the end.
    if (round % 10 === 0) for (const { node } of servers) await verify(history, node)
    assert.deepEqual(history.violations, [], `round ${round}`)
  }

  for (const [name, samples] of groupBy(times, (time) => time.name))
    t.diagnostic(
      formatTimes(
        name,
        samples.map(({ writableMs }) => writableMs),
      ),
    )
  t.diagnostic(`${history.createdCount} acknowledged creations are on both servers`)
  assert.deepEqual(judge(t, history), ['Ok'])
}
