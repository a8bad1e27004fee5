import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { DataPathLab, endpoint, network, service } from '../lib/network/dataplane-lab.js'
import { dualStackGateway, ipv4Gateway } from '../lib/network/gateway.js'
import { needs } from '../lib/needs.js'
import { address4, address6, MeshBed } from './mesh-bed.js'

/** Longer than conntrack's default timeout for a half-closed connection. */
const delayMs = 70_000
const timeoutMs = delayMs + 15_000

/** Waits for all responses, and checks that each came from `server`. */
async function allArrive(server: string, paths: Readonly<Record<string, Promise<string>>>): Promise<void> {
  const results = await Promise.all(Object.entries(paths).map(async ([path, one]) => `${path}: ${await one}`))
  assert.deepEqual(
    results.filter((line) => !line.endsWith(`: ${server}`)),
    [],
  )
}

suite(
  'a late response reaches a client that has closed its sending side',
  { skip: needs('nftables'), concurrency: true },
  () => {
    test('at a virtual IP', async (t) => {
      const lab = await DataPathLab.create(2)
      t.after(() => lab.stop())
      for (const host of lab.hosts) await host.call('openNetwork', network)
      const [server, near, far] = [
        await lab.container(1, 11),
        await lab.container(1, 12),
        await lab.container(2, 13),
      ]
      await server.call('listenLate', 80, delayMs)
      await lab.setTables([endpoint(1, 11), endpoint(1, 12, false), endpoint(2, 13, false)])
      const paths = Object.entries({ server, near, far }).flatMap(([name, client]) =>
        service.virtualIps.map(
          (ip) => [`${name} to ${ip}`, client.call('halfClose', ip, 80, timeoutMs)] as const,
        ),
      )
      await allArrive('c11', Object.fromEntries(paths))
    })

    for (const [families, gateway] of Object.entries({
      'both families': dualStackGateway,
      IPv4: ipv4Gateway,
    }))
      test(`at a published port, with ${families} in docker_gwbridge`, async (t) => {
        const bed = await MeshBed.create([gateway, gateway])
        t.after(() => bed.stop())
        const ports = [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'ingress' }]
        bed.services.set('web', { ...service, virtualIps: [], ports })
        const hostPorts = [{ protocol: 'tcp', hostPort: 9000, containerPort: 80 }] as const
        const { traffic } = await bed.startTask('web', 1, 'web', { port: 81, hostPorts })
        await traffic.call('listenLate', 80, delayMs)
        await bed.apply()
        const [outside, host] = [bed.traffic(bed.outside, 'outside'), bed.traffic(2, 'host')]
        await allArrive('web', {
          'own node': outside.call('halfClose', address4(1), 8080, timeoutMs),
          'other node': outside.call('halfClose', address4(2), 8080, timeoutMs),
          'other node over IPv6': outside.call('halfClose', address6(2), 8080, timeoutMs),
          'host mode': outside.call('halfClose', address4(1), 9000, timeoutMs),
          loopback: host.call('halfClose', '127.0.0.1', 8080, timeoutMs),
          'from a container': traffic.call('halfClose', address4(1), 8080, timeoutMs),
        })
      })
  },
)
