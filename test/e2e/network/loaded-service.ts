import assert from 'node:assert/strict'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { after, before, type TestContext } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { needs } from '../../lib/needs.js'
import type { LoadReport, TrafficClient } from '../../lib/network/traffic.js'
import { NetworkBed } from '../../lib/labs/network-bed.js'

export const skip = needs('cli', 'engine', 'podman', 'nftables')

const port = 8080
/** Long enough for a busy machine. Only lost connections reach this timeout. */
const waitTimeoutMs = 20_000
/** How long connections may fail after a host has vanished. */
const outageMs = 4000
/**
 * If timers are this late, the machine counts as busy, and the daemons get three times as long. In a full test run on a
 * quiet machine, timers are up to 46 ms late.
 */
const busyMs = 60

interface Service {
  readonly Endpoint: { readonly VirtualIPs: readonly { readonly NetworkID: string; readonly Addr: string }[] }
  readonly UpdateStatus?: { readonly State: string }
}

/**
 * Starts a swarm of three managers for the current suite, and returns what its tests need. Host 1 is the leader. Hosts 1
 * and 3 run `web`, and host 2 runs a container that uses it.
 * @param everyMs the interval of each client's connections.
 */
export function useLoadedService(everyMs: number) {
  let bed: NetworkBed
  let neighbor: TrafficClient
  let virtualIp = ''

  before(async () => {
    bed = await NetworkBed.create('manager')
    const networkId = (await docker('network create -d overlay back')).trim()
    const create = 'service create --detach --no-resolve-image --network back'
    await docker(`${create} --name client --constraint node.hostname==node-2 busybox sleep 100000`)
    await docker(
      `${create} --name web --constraint node.hostname!=node-2 --replicas 3 -p ${port}:80 ` +
        '--update-monitor 100ms whoami',
    )
    const second = bed.hosts.host(2)
    neighbor = await bed.clientIn(await bed.taskOf('client', second), second)
    await settles(3)
    const { VirtualIPs } = (await inspect()).Endpoint
    virtualIp = VirtualIPs.find(({ NetworkID }) => NetworkID === networkId)?.Addr.split('/')[0] ?? ''
  })
  after(() => bed?.stop())

  /** Runs the docker CLI on host 2, the manager that no test disrupts. */
  const docker = (line: string) => bed.at(bed.hosts.host(2)).ok(line)
  const inspect = async () => {
    const [web] = (await bed.at(bed.hosts.host(2)).json('service inspect web')) as Service[]
    assert.ok(web)
    return web
  }
  /** Waits until `count` tasks run, and no others. */
  const settles = (count: number) =>
    eventually(`${count} tasks`, async () => {
      const states = (await docker('service ps --format {{.DesiredState}}_{{.CurrentState}} web')).trim()
      const left = states
        .split('\n')
        .filter((state) => !/^Shutdown_(Shutdown|Failed|Complete|Rejected)/.test(state))
      return left.length === count && left.every((state) => state.startsWith('Running_Running'))
    })
  const tasksOn = async (host: Host) => {
    const line = `service ps --filter node=node-${host.number} --filter desired-state=running -q web`
    return (await docker(line)).split('\n').length - 1
  }
  const update = async (...flags: readonly string[]) => {
    const { code, stderr } = await bed
      .at(bed.hosts.host(2))
      .run(['service', 'update', '--detach', '--no-resolve-image', ...flags, 'web'])
    assert.equal(code, 0, stderr)
    await eventually('the end of the update', async () => {
      const state = (await inspect()).UpdateStatus?.State
      return state !== undefined && state !== 'updating' && state
    })
    assert.equal((await inspect()).UpdateStatus?.State, 'completed')
    await settles(3)
  }
  const scale = async (count: number) => {
    await docker(`service scale --detach web=${count}`)
    await settles(count)
    for (const { name, ask } of ways()) {
      await eventually(`${count} tasks to respond through ${name}`, async () => {
        const responses = await Promise.all(Array.from({ length: 2 * count }, ask))
        return new Set(responses).size === count
      })
    }
  }
  const isListed = async (node: string) =>
    (await docker('node ls --format {{.Hostname}}_{{.Status}}_{{.ManagerStatus}}')).includes(node)

  /**
   * The paths to the service: through a node with a task, through one without, and from the container. The client
   * uses two addresses, so that servers cannot confuse connections that have the same source port.
   */
  const ways = () =>
    (
      [
        ['node 1', bed.outside, bed.hosts.host(1).address, port],
        ['node 2', bed.outside, bed.hosts.host(2).address6, port],
        ['the virtual IP', neighbor, virtualIp, 80],
      ] as const
    ).map(([name, client, address, at]) => ({
      name,
      ask: () => client.ask(address, at),
      load: (timeoutMs: number) => client.load(address, at, 'tcp', { everyMs, timeoutMs }),
    }))
  const during = async (
    t: TestContext,
    timeoutMs: number,
    action: () => Promise<void>,
  ): Promise<readonly LoadReport[]> => {
    const loads = ways().map(({ name, load }) => ({ name, end: load(timeoutMs) }))
    await action()
    const reports = await Promise.all(loads.map(({ end }) => end()))
    for (const [at, { asked, resent, failures }] of reports.entries())
      t.diagnostic(`${failures.length} of ${asked} failed through ${loads[at]?.name}, ${resent} resent`)
    return reports
  }
  const losesNothing = async (t: TestContext, action: () => Promise<void>) => {
    for (const { failures } of await during(t, waitTimeoutMs, action))
      assert.equal(failures.length, 0, JSON.stringify(failures.slice(0, 20)))
  }
  /** Checks that connections work again after `fault`. @returns whether they failed only for a short time. */
  const recovers = async (t: TestContext, fault: () => unknown) => {
    const delays = monitorEventLoopDelay({ resolution: 10 })
    delays.enable()
    const reports = await during(t, 1000, async () => {
      await fault()
      await eventually('the node to be down', () => isListed('node-3_Down'))
      for (const { name, ask } of ways()) {
        await eventually(`answers through ${name}`, async () => {
          for (let count = 0; count < 20; count++) if ((await ask()) === undefined) return false
          return true
        })
      }
    })
    delays.disable()
    const latestMs = Math.round(delays.max / 1e6)
    const limitMs = latestMs > busyMs ? 3 * outageMs : outageMs
    const outages = reports.map(({ failures }) => {
      const tookMs = (failures.at(-1)?.atMs ?? 0) - (failures[0]?.atMs ?? 0)
      t.diagnostic(`failed for ${tookMs} ms, of at most ${limitMs}; timers up to ${latestMs} ms late`)
      assert.ok(failures.length > 0, 'no connection went to the lost host')
      return tookMs
    })
    return Math.max(...outages) <= limitMs
  }

  const host = (number: number) => bed.hosts.host(number)
  const skepd = (number: number) => bed.skepd(host(number))
  return { host, skepd, docker, settles, tasksOn, update, scale, isListed, losesNothing, recovers }
}
