import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

interface ContainerEvent {
  readonly Action: string
  readonly Actor: { readonly Attributes: Readonly<Record<string, string>> }
}

const services = [
  '--name web --network app --replicas 3 -p 8080:80 --update-order start-first',
  '--name agent --mode global --network app --publish mode=host,published=8081,target=80',
  '--name local --publish mode=host,published=8082,target=80',
]

suite('a node that gains its data path while tasks run', { skip: needs('cli', 'engine', 'nftables') }, () => {
  let hosts: Hosts
  let host: Host
  let skepd: Skepd
  let docker: DockerCli
  let startedAt = ''
  let endLocalLoad: ReturnType<Host['load']>

  before(async () => {
    hosts = await Hosts.create([{ engine: 'docker' }])
    host = hosts.host(1)
    await host.startEngine()
    const brokenPrograms = join(host.dir, 'bin')
    mkdirSync(brokenPrograms)
    writeFileSync(join(brokenPrograms, 'nft'), '#!/bin/sh\n[ "$1" = --version ]\n', { mode: 0o755 })
    skepd = await Skepd.start({
      engine: `unix://${host.socketPath}`,
      env: { PATH: `${brokenPrograms}:${process.env['PATH']}` },
      args: ['--hostname', 'host-1'],
      wrap: host.wrap,
    })
    docker = new DockerCli(skepd.host)
    await docker.ok(`swarm init --advertise-addr ${host.address}`)
    await docker.ok('network create -d overlay app')
    for (const flags of services) await docker.ok(`service create -d --no-resolve-image ${flags} whoami`)
    await allReplicas()
    await eventually('the host port to respond', () => hosts.outside.ask(host.address, 8082))
    assert.notEqual(await oldNetworks(), '')
    startedAt = (await host.docker.ok('info --format {{.SystemTime}}')).trim()
    endLocalLoad = hosts.outside.load(host.address, 8082)
    rmSync(brokenPrograms, { recursive: true })
    await skepd.restart()
  })
  after(async () => {
    docker.dispose()
    await skepd.stop()
    await hosts.stop()
  })

  /** Lists the starts and exits of a service's containers since skepd started, in order: `+web.1.…`, `-web.2.…`. */
  const startsAndEnds = async (service: string) => {
    const filters = JSON.stringify({ type: ['container'], event: ['start', 'die'] })
    const until = (await host.docker.ok('info --format {{.SystemTime}}')).trim()
    const query = new URLSearchParams({ since: seconds(startedAt), until: seconds(until), filters })
    const { text } = await host.request('GET', `/v1.41/events?${query.toString()}`)
    return text
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => JSON.parse(line) as ContainerEvent)
      .map(({ Action, Actor }) => `${Action === 'start' ? '+' : '-'}${Actor.Attributes['name'] ?? ''}`)
      .filter((event) => event.slice(1).startsWith(`${service}.`))
  }
  const allReplicas = () =>
    eventually('all replicas', async () => {
      const listed = await docker.ok('service ls --format {{.Name}}_{{.Replicas}}')
      return listed.trim().split('\n').sort().join(' ') === 'agent_1/1 local_1/1 web_3/3'
    })
  const oldNetworks = async () =>
    (await host.docker.ok('network ls --filter driver=bridge --filter label=skep.network.id -q')).trim()

  test('its tasks are replaced once, slot by slot, in the order of their service', async () => {
    await eventually('all tasks to be on the network between the nodes', async () => {
      return (await oldNetworks()) === ''
    })
    await allReplicas()
    const events = await startsAndEnds('web')
    assert.equal(events.map(([sign]) => sign).join(''), '+-+-+-', events.join(' '))
    const slots = events.map((event) => event.split('.')[1])
    assert.deepEqual(
      [slots[0], slots[2], slots[4]],
      [slots[1], slots[3], slots[5]],
      'the same slot ends that has begun',
    )
    assert.equal(new Set(slots).size, 3)
    assert.deepEqual(
      (await startsAndEnds('agent')).map(([sign]) => sign),
      ['-', '+'],
    )
  })

  test('tasks without overlay networks keep running and lose no connection', async () => {
    const { asked, failures } = await endLocalLoad()
    assert.ok(asked > 0)
    assert.deepEqual(failures, [])
    assert.deepEqual(await startsAndEnds('local'), [])
  })

  test('published ports and virtual IPs lead to all tasks', async () => {
    const allRespond = async (ask: () => Promise<string | undefined>) => {
      const tasks = new Set<string>()
      await eventually('an answer of every task', async () => {
        const response = await ask()
        if (response !== undefined) tasks.add(response.split(' ')[0] ?? '')
        return tasks.size === 3
      })
    }
    await allRespond(() => hosts.outside.ask(host.address, 8080))
    const agent = (await host.docker.ok('ps -q --filter name=agent')).trim()
    const client = await host.clientIn(agent)
    const [service] = (await docker.json('service inspect web')) as {
      Endpoint: { VirtualIPs: { Addr: string }[] }
    }[]
    const addresses = (service?.Endpoint.VirtualIPs ?? []).map(({ Addr }) => Addr.split('/')[0] ?? '')
    const inApp = addresses.find((address) => address.startsWith('10.0.1.')) ?? ''
    await allRespond(() => client.ask(inApp, 80))
    await client.stop()
  })
})

/** Converts a time to the fractional Unix seconds that the engine accepts. */
function seconds(time: string): string {
  const [, fraction = '0'] = /\.(\d+)/.exec(time) ?? []
  return `${Math.floor(Date.parse(time) / 1000)}.${fraction.padEnd(9, '0')}`
}
