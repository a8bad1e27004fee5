// One round for one orchestrator. It asks only the engines and the site, so that all three are measured alike.
import { setTimeout } from 'node:timers/promises'
import { second } from '../../src/model/text/duration.js'
import { siteImage } from '../../test/lib/labs/site-bed.js'
import { importAppImage } from '../../test/lib/images/app-images.js'
import { eventually } from '../../test/lib/eventually.js'
import type { Host } from '../../test/lib/hosts/host.js'
import { Hosts } from '../../test/lib/hosts/hosts.js'
import { apiAt, filters } from '../host/api.js'
import { cpuMs, memoryMb, type Group } from '../host/processes.js'
import { Clients } from './clients.js'
import type { Orchestrator } from './orchestrator.js'

const replicas = 3
const savedRows = 1000
const settleMs = 15_000
const idleMs = 15_000
/** TCP itself gives up after a quarter of an hour. */
const databaseWatchMs = 120_000
/** The default of Skep and Docker. */
const heartbeatMs = 5000
const Healthcheck = {
  Test: ['CMD', 'wget', '-q', '--spider', 'http://127.0.0.1:8080/health'],
  Interval: 2 * second,
}

/** Takes one sample of a figure. The name ends with its unit. */
export type Note = (name: string, value: number) => void

/** The parts of a round. Each gets new hosts, and its own program as the image `shop`. */
export const parts = {
  site: { source: 'test/lib/labs/site.go', play: (round: Round) => round.playSite() },
  database: { source: 'bench/rivals/pool.go', play: (round: Round) => round.playDatabase() },
}

export function playPart(
  { source, play }: typeof parts.site,
  create: (hosts: Hosts) => Orchestrator,
  note: Note,
): Promise<void> {
  return withCluster(create, source, async (hosts, orchestrator) => {
    await Promise.all(
      hosts.all.map(async ({ socketPath, docker }) => {
        await importAppImage(socketPath, 'postgres')
        await docker.ok('tag postgres postgres:1')
      }),
    )
    await play(new Round(hosts, orchestrator, note))
  })
}

/** Starts an orchestrator on three new hosts, and removes them after `work`. @param source the program of `shop`. */
export async function withCluster<T extends Orchestrator>(
  create: (hosts: Hosts) => T,
  source: string,
  work: (hosts: Hosts, orchestrator: T) => Promise<void>,
): Promise<void> {
  const hosts = await Hosts.create(Array.from({ length: replicas }, () => ({ engine: 'docker' })))
  let orchestrator: T | undefined
  try {
    await Promise.all(hosts.all.map((host) => prepare(host, source)))
    orchestrator = create(hosts)
    await orchestrator.start()
    await work(hosts, orchestrator)
  } finally {
    await orchestrator?.stop?.()
    await hosts.stop()
  }
}

async function prepare(host: Host, source: string): Promise<void> {
  await host.startEngine()
  for (const archive of [siteImage(), siteImage('shop', { Healthcheck }, source)])
    await host.docker.ok(`load -i ${archive}`)
  for (const image of ['site', 'shop']) await host.docker.ok(`tag ${image} ${image}:1`)
}

class Round {
  readonly #hosts: Hosts
  readonly #orchestrator: Orchestrator
  readonly #note: Note

  constructor(hosts: Hosts, orchestrator: Orchestrator, note: Note) {
    this.#hosts = hosts
    this.#orchestrator = orchestrator
    this.#note = note
  }

  async playSite(): Promise<void> {
    const leader = await this.#orchestrator.leader()
    await Promise.all([this.#orchestrator.startDatabase(leader), this.#deployOnEachHost()])
    await query([leader], 'select 1')
    await this.#idle()
    const follower = this.#hosts.host(leader.number === 3 ? 2 : 3)
    await this.#lose('a follower', follower)
    await bringBack(follower, this.#orchestrator)
    await eventually('its proxy', async () => (await containers([follower], 'site')).length > 0)
    await this.#serves()
    await this.#update()
    await this.#deployBroken()
    // The updates may have left two replicas on one host.
    await this.#orchestrator.deploy({ name: 'none', replicas: 0 })
    await this.#runs(0, this.#hosts.all)
    await this.#deployOnEachHost()
    await this.#lose('the leader', await this.#orchestrator.leader())
  }

  async playDatabase(): Promise<void> {
    const leader = await this.#orchestrator.leader()
    const others = this.#hosts.all.filter((one) => one !== leader)
    await this.#orchestrator.startDatabase(leader)
    await query([leader], `create table orders as select generate_series(1, ${savedRows})`)
    await this.#orchestrator.protectDatabase?.()
    await this.#orchestrator.deploy({ name: 'v1', replicas, usesDatabase: true })
    await this.#serves()
    await betweenHeartbeats()
    const seconds = await this.#clients(others).untilServed(await cutPower(leader), databaseWatchMs)
    this.#note(
      `the database's host is lost: until the site works, at most ${databaseWatchMs / 1000} s`,
      seconds,
    )
    const count = await query(others, 'create table if not exists orders (); select count(*) from orders')
    this.#note(`the database's host is lost: missing rows of ${savedRows}`, savedRows - Number(count))
  }

  async #idle(): Promise<void> {
    const { processes } = this.#orchestrator
    if (processes === undefined) return
    await setTimeout(settleMs)
    const beforeMs = this.#sum(cpuMs, processes)
    await setTimeout(idleMs)
    const usedMs = (this.#sum(cpuMs, processes) - beforeMs) / replicas
    this.#note('idle daemon: memory, MB', this.#sum(memoryMb, processes) / replicas)
    this.#note('idle daemon: CPU time per second, ms', (1000 * usedMs) / idleMs)
  }

  async #update(): Promise<void> {
    const beforeMs = this.#sum(cpuMs, 'daemons')
    const { seconds, failed } = await this.#clients().during(async () => {
      for (const name of ['v2', 'v3', 'v4']) await this.#orchestrator.deploy({ name, replicas })
    })
    this.#note('three updates: time, s', seconds)
    this.#note(
      'three updates: CPU time of daemons and engines, s',
      (this.#sum(cpuMs, 'daemons') - beforeMs) / 1000,
    )
    this.#note('three updates: failed requests', failed)
  }

  async #deployBroken(): Promise<void> {
    const { failed } = await this.#clients().during(() =>
      this.#orchestrator.deploy({ name: 'v5', replicas, isBroken: true }),
    )
    this.#note('a release answers 500: failed requests until the command ends', failed)
    this.#note('a release answers 500: failed requests afterwards, %', await this.#clients().failedPercent())
  }

  /** Like `cutPower`, under load. The clients use only the other hosts, as they would behind a balancer. */
  async #lose(who: string, host: Host): Promise<void> {
    const others = this.#hosts.all.filter((one) => one !== host)
    await betweenHeartbeats()
    const { seconds, failed, slow } = await this.#clients(others).during(async () => {
      await cutPower(host)
      await this.#runs(replicas, others)
    })
    this.#note(`${who} loses power: failed requests`, failed)
    this.#note(`${who} loses power: requests slower than 1 s`, slow)
    this.#note(`${who} loses power: until its replica runs again, s`, seconds)
  }

  async #deployOnEachHost(): Promise<void> {
    await this.#orchestrator.deploy({ name: 'v1', replicas })
    for (const host of this.#hosts.all) await this.#runs(1, [host])
    await this.#serves()
  }

  async #runs(count: number, hosts: readonly Host[]): Promise<void> {
    const isReached = async () => (await containers(hosts, 'shop')).length === count
    await eventually(`${count} replicas`, isReached, { isTimed: true })
  }

  async #serves(): Promise<void> {
    await eventually('the site on each host', async () => (await this.#clients().failedPercent()) === 0)
  }

  #clients(entries = this.#hosts.all): Clients {
    return new Clients(this.#hosts.outside, entries)
  }

  #sum(measure: (host: Host, group: Group) => number, group: Group): number {
    return this.#hosts.all.reduce((sum, host) => sum + measure(host, group), 0)
  }
}

/** Without this wait, each round would meet the heartbeats at the same point. */
export const betweenHeartbeats = (): Promise<void> => setTimeout(Math.random() * heartbeatMs)

export async function bringBack(host: Host, orchestrator: Orchestrator): Promise<void> {
  host.heal()
  await Promise.all([host.startEngine(), orchestrator.resume(host)])
}

/** @returns the time of the loss, as of `performance.now`. */
export async function cutPower(host: Host): Promise<number> {
  host.cut('both')
  const lostAtMs = performance.now()
  await host.reboot()
  return lostAtMs
}

/** Lists the running containers of an image. */
export async function containers(hosts: readonly Host[], image: string) {
  const lists = hosts.map(async (host) => {
    const listed = await apiAt(host.socketPath)('GET', `/containers/json?${filters({ ancestor: [image] })}`)
    return (listed as readonly { Id: string }[]).map(({ Id }) => ({ host, id: Id }))
  })
  return (await Promise.all(lists)).flat()
}

/** Waits until PostgreSQL answers on one of the hosts. */
function query(hosts: readonly Host[], sql: string): Promise<string> {
  const ask = async () => {
    const [db] = await containers(hosts, 'postgres')
    return db?.host.docker.ok(`exec -i ${db.id} psql -h 127.0.0.1 -U postgres -qAt -v ON_ERROR_STOP=1`, sql)
  }
  return eventually('PostgreSQL', ask, { isTimed: true })
}
