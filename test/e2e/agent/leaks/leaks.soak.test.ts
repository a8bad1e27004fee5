import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { TestCluster, type Site } from '../../../lib/cluster/cluster.js'
import { eventually } from '../../../lib/eventually.js'
import { Hosts } from '../../../lib/hosts/hosts.js'
import { needs } from '../../../lib/needs.js'
import { censusOf, type Census } from './census.js'
import { Probes } from './probes.js'
import { processTree, unlessGone } from './processes.js'
import { playRound, roundKinds } from './round.js'

/** A leak adds at least one reference for each round. Less can come from calls in flight. */
const roundsPerPeriod = 3 * roundKinds
/**
 * A leak grows in each period. A warm-up, or the start of a new leader's loops, adds its objects only once. Among
 * thousands of fields, some rise twice in a row by chance.
 */
const periods = 3
/** Longer than a manager keeps an idle connection to the leader. */
const restMs = 20_000

/** The lists that grow on purpose. Each comment names the limit. */
const bounded = [
  'RaftLog.#entries', // `SnapshotInterval`
  'EventLog.#kept', // `keptEvents`
  'ChangeFeed.#removals', // `keptRemovals`
  'ChangeLog.#entries', // `keptEntries`
  'NodeSet.journal', // `limit` in `NodeSet`
  'SampleHistory.#blocks', // `tiers`
  'Object.series', // `maxSeries`
  'MarkLog.#marks', // `maxMarks`
  'Allocation.#formerVirtualIps', // `maxRememberedServices`
  'SortedRows.#list', // a cache of `#rows`, which do count
  'BootFile.#state', // the last saved copy of other fields, which do count
  'variable ofObjects', // `memoize` keeps a result only as long as its key lives
  'KernelMeter.#directories', // the containers of the whole machine, as of the last search
  // Tables of the store:
  'Object.audit', // `auditLimits`
  'Object.removedServices', // `maxRemovedServices`
  'Object.removedStacks', // `maxRemovedStacks`
  'Object.localVolumes', // `maxUnusedRecords`, which `sim/orchestrator/local-data` reaches
]

/** Counts the references in each heap, and the processes, file descriptors and files of each node. */
async function takeCensus(cluster: TestCluster, probes: Probes, moment: string): Promise<Census> {
  const all = new Map<string, number>()
  for (const { name, skepd } of cluster.nodes) {
    const filesIn = (directory: string, recursive = false) =>
      unlessGone(() => readdirSync(directory, { recursive, encoding: 'utf8' })) ?? []
    const tree = processTree(skepd.pid)
    all.set(`processes of ${name}`, tree.length)
    all.set(`file descriptors of ${name}`, tree.flatMap((pid) => filesIn(`/proc/${pid}/fd`)).length)
    all.set(`files of ${name}`, filesIn(skepd.dataRoot, true).length)
  }
  for (const file of await probes.snapshots(moment))
    for (const [owner, count] of censusOf(readFileSync(file, 'utf8'), bounded))
      all.set(`${owner} in ${basename(file, '.heapsnapshot')}`, count)
  return all
}

test('nothing grows while stacks come and go', { skip: needs('cli', 'engine', 'nftables') }, async (t) => {
  const probes = await Probes.listen()
  const hosts = await Hosts.create([{ engine: 'docker' }, { engine: 'docker' }])
  let started: TestCluster | undefined
  t.after(async () => {
    await started?.stop()
    await hosts.stop()
    probes.close()
  })
  await hosts.startEngines()
  const sites = hosts.all.map((host): Site => ({
    address: host.address,
    wrap: (_node, ...args) => host.wrap(probes.node, ...args),
  }))
  const cluster = (started = await TestCluster.start(sites, [], { engines: ['auto', 'auto'] }))
  // Use a long heartbeat, because a heap snapshot pauses a node for seconds.
  await cluster.init(1, ['--dispatcher-heartbeat 1m'])
  await cluster.join(2, 'manager')

  let round = 0
  async function censusAfter(rounds: number): Promise<Census> {
    for (; round < rounds; round += roundKinds) {
      const batch = Array.from({ length: roundKinds }, (_, at) => round + at)
      await Promise.all(batch.map((number) => playRound(cluster, number)))
      for (const number of batch) probes.leak(`stack${number}`)
    }
    for (const { docker } of hosts.all)
      await eventually('the containers to go', async () => (await docker.ok('ps -aq')) === '')
    await sleep(restMs)
    t.diagnostic(
      `${rounds} rounds after ${Math.round(process.uptime())} s: ${(await cluster.list()).join(', ')}`,
    )
    return takeCensus(cluster, probes, `round-${rounds}`)
  }
  const censuses: Census[] = []
  for (let period = 0; period <= periods; period++)
    censuses.push(await censusAfter(roundKinds + period * roundsPerPeriod))

  const countsOf = (what: string) => censuses.map((census) => census.get(what) ?? 0)
  const describe = (what: string) => `${what}: ${countsOf(what).join(', ')}`
  const growing = [...(censuses[0]?.keys() ?? [])].filter((what) => {
    const counts = countsOf(what)
    return counts.slice(1).every((count, at) => count - (counts[at] ?? 0) >= roundsPerPeriod)
  })
  const planted = growing.filter((what) => what.includes('plantedLeak'))
  const inDaemons = planted.filter((what) => what.includes(' in skepd-'))
  assert.equal(inDaemons.length, cluster.nodes.length, `the census misses a planted leak: ${planted.join()}`)

  assert.deepEqual(growing.filter((what) => !planted.includes(what)).map(describe), [])
})
