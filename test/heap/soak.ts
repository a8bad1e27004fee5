import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { TestCluster, type Site } from '../lib/cluster.js'
import { eventually } from '../lib/eventually.js'
import { censusOf, type Census } from './census.js'
import { Probes } from './probes.js'
import { processTree, unlessGone } from './processes.js'
import { fillHistories, playRound } from './round.js'
import { growthOf, type Point } from './trend.js'

const minutes = Number(process.env['SKEP_HEAP_MINUTES'] ?? 60)
/** The share of one core that the test may use, with all its daemons, engines and containers. */
const cpuShare = Number(process.env['SKEP_HEAP_CPU'] ?? 0.1)
const snapshotFolder = process.env['SKEP_HEAP_SNAPSHOTS']

/** Takes one sample per minute, and at least enough for a trend. */
const samples = Math.max(6, Math.round(minutes))

/**
 * How much each metric may grow in the second half of the run. Other metrics are only printed. A heap varies by about
 * 100 kB as V8 compiles and drops functions. A database opens 8 more files at its first checkpoint.
 */
const allowedGrowth: Readonly<Record<string, number>> = { 'heap kB': 1000, fds: 12, files: 3, processes: 1 }

/** Smaller growth in one kind of object can come from calls in flight, or from a change of leader. */
const leastLeakedObjects = 25

/** Measured values by metric, such as `fds`, and then by subject, such as `node-1`. */
type Sample = Map<string, Map<string, number>>

/**
 * Deploys and removes stacks on two managers and workers, and fails if anything still grows in the second half.
 * @param sites one for each node.
 * @param engine `--engine` of all nodes.
 */
export async function soak(sites: readonly Required<Site>[], engine: string): Promise<void> {
  const nodes = await Promise.all(sites.map(async (site) => ({ site, probes: await Probes.listen() })))
  let cluster: TestCluster | undefined
  try {
    cluster = await TestCluster.start(nodes.length, [], {
      engines: nodes.map(() => engine),
      sites: nodes.map(({ site, probes }) => ({
        address: site.address,
        wrap: (_node, ...args) => site.wrap?.(probes.node, ...args) ?? [probes.node, args],
      })),
    })
    // Use a long heartbeat, because a heap snapshot pauses a node for seconds.
    await cluster.init(1, ['--dispatcher-heartbeat 1m'])
    for (let number = 2; number <= nodes.length; number++)
      await cluster.join(number, number === 2 ? 'manager' : 'worker')
    await fillHistories(cluster.node(1))
    assert.deepEqual(
      await play(
        cluster,
        nodes.map(({ probes }) => probes),
      ),
      [],
    )
  } finally {
    await cluster?.stop()
    for (const { probes } of nodes) probes.close()
  }
}

/** Runs the rounds, and returns a description of each metric that still grows. */
async function play(cluster: TestCluster, probes: readonly Probes[]): Promise<readonly string[]> {
  const cpuMs = () => processTree(process.pid).reduce((sum, one) => sum + one.cpuMs, 0)
  const [startMs, startCpuMs] = [performance.now(), cpuMs()]
  const elapsedMs = () => performance.now() - startMs
  const periodMs = (minutes * 60_000) / samples
  const taken: Sample[] = []
  let round = 0
  let early = { round, elections: 0, censuses: new Map<string, Census>() }
  while (taken.length < samples) {
    const dueMs = (taken.length + 1) * periodMs
    // However busy the machine is, each sample follows at least one round.
    do {
      await playRound(cluster, round++)
      const affordedAtMs = (cpuMs() - startCpuMs) / cpuShare
      await sleep(Math.max(0, Math.ceil(Math.min(dueMs, affordedAtMs) - elapsedMs())))
    } while (elapsedMs() < dueMs)
    const sample = await measure(cluster, probes)
    taken.push(sample)
    const percent = Math.round((100 * (cpuMs() - startCpuMs)) / elapsedMs())
    console.log(`minute ${(elapsedMs() / 60_000).toFixed(1)}, ${round} rounds, ${percent} % of a core`)
    for (const [what, values] of sample) {
      const names = taken.length === 1 ? `  (${[...values.keys()].join(', ')})` : ''
      console.log(`  ${what.padEnd(10)}${[...values.values()].join(' ')}${names}`)
    }
    // A snapshot can cause an election, which resets the leader's loops. Take it early, so that they have more time to
    // refill.
    if (taken.length === Math.ceil(samples / 4)) early = { round, ...(await earlyCensus(cluster, probes)) }
  }
  const unsteady =
    'another manager took the lead, and its warm-up would look like a leak: use a quieter machine'
  assert.equal(await electionsOf(cluster), early.elections, unsteady)
  const least = Math.max(leastLeakedObjects, (round - early.round) / 2)
  const end = await takeCensus(probes, 'end')
  const multiplied = [...early.censuses]
    .flatMap(([heap, before]) =>
      [...(end.get(heap) ?? [])].map(([kind, count]) => ({
        kind: `${kind} in ${heap}`,
        more: count - (before.get(kind) ?? 0),
      })),
    )
    .sort((a, b) => b.more - a.more)
  const described = ({ kind, more }: (typeof multiplied)[number]) => `${kind}: +${more}`
  const growing = risingTrends(taken.slice(Math.floor(samples / 2)))
  console.log(`  ${'objects'.padEnd(10)}${multiplied.slice(0, 8).map(described).join(', ')}`)
  return [...growing, ...multiplied.filter(({ more }) => more >= least).map(described)]
}

async function measure(cluster: TestCluster, probes: readonly Probes[]): Promise<Sample> {
  const sample: Sample = new Map()
  const note = (what: string, of: string, value: number) =>
    sample.set(what, (sample.get(what) ?? new Map<string, number>()).set(of, Math.round(value)))
  for (const [index, { name, skepd }] of cluster.nodes.entries()) {
    for (const [program, { dataBytes, codeBytes }] of (await probes[index]?.heaps()) ?? []) {
      note('heap kB', `${name} ${program}`, dataBytes / 1000)
      note('code kB', `${name} ${program}`, codeBytes / 1000)
    }
    const tree = processTree(skepd.pid)
    note('processes', name, tree.length)
    note(
      'fds',
      name,
      tree.flatMap(({ pid }) => unlessGone(() => readdirSync(`/proc/${pid}/fd`)) ?? []).length,
    )
    const sizes = sizesBelow(skepd.dataRoot)
    note('files', name, sizes.length)
    note('disk kB', name, sizes.reduce((sum, size) => sum + size, 0) / 1000)
  }
  return sample
}

/** Returns the size in bytes of each file and folder below `folder`. */
function sizesBelow(folder: string): readonly number[] {
  return (unlessGone(() => readdirSync(folder)) ?? []).flatMap((name) => {
    const stat = unlessGone(() => statSync(join(folder, name)))
    if (stat === undefined) return []
    return [stat.size, ...(stat.isDirectory() ? sizesBelow(join(folder, name)) : [])]
  })
}

/**
 * Counts the objects in all heaps. This finds leaks that are too small to show in the heap size, such as one timer per
 * two rounds.
 */
async function takeCensus(probes: readonly Probes[], moment: string): Promise<Map<string, Census>> {
  const all = new Map<string, Census>()
  // All nodes pause at once, so that no election falls between two snapshots.
  for (const [index, ofNode] of (await Promise.all(probes.map((one) => one.snapshots()))).entries()) {
    for (const [program, snapshot] of ofNode) {
      const name = `node-${index + 1} ${program}`
      all.set(name, censusOf(snapshot))
      if (snapshotFolder === undefined) continue
      mkdirSync(join(snapshotFolder, moment), { recursive: true })
      writeFileSync(join(snapshotFolder, moment, `${name}.heapsnapshot`), snapshot)
    }
  }
  return all
}

/** Repeats the census until the leader outlasts it. The loops of a new leader would count as growth. */
function earlyCensus(cluster: TestCluster, probes: readonly Probes[]) {
  return eventually('a census without a new leader', async () => {
    const elections = await electionsOf(cluster)
    const censuses = await takeCensus(probes, 'early')
    return (await electionsOf(cluster)) === elections && { elections, censuses }
  })
}

/** Waits for a leader, and counts all leaders so far. Its name would hide a lead that has changed hands twice. */
async function electionsOf(cluster: TestCluster): Promise<number> {
  await eventually('a leader', async () => (await cluster.list()).some((line) => line.endsWith('leader')))
  const logs = cluster.nodes.map(({ skepd }) => skepd.log()).join('\n')
  return (logs.match(/this manager leads the swarm/g) ?? assert.fail('no log names a leader')).length
}

function risingTrends(half: readonly Sample[]): readonly string[] {
  const growing: string[] = []
  console.log('growth in the second half')
  for (const [what, values] of half.at(-1) ?? []) {
    const growths = [...values.keys()].map((of) => {
      const points = half.flatMap((sample, x): Point[] => {
        const y = sample.get(what)?.get(of)
        return y === undefined ? [] : [{ x, y }]
      })
      const growth = Math.round(growthOf(points))
      if (growth > (allowedGrowth[what] ?? Infinity)) growing.push(`${what} of ${of}: +${growth}`)
      return `${of} ${growth}`
    })
    console.log(`  ${what.padEnd(10)}${growths.join(', ')}`)
  }
  return growing
}
