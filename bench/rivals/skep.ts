import assert from 'node:assert/strict'
import { proxySpec } from '../../src/features/https/cli/proxy-service.js'
import { Bucket, importRestic } from '../../test/lib/servers/bucket.js'
import type { TestCluster } from '../../test/lib/cluster/cluster.js'
import type { Hosts } from '../../test/lib/hosts/hosts.js'
import { Laptop, managersOn } from '../../test/lib/hosts/laptop.js'
import { withOwnNode } from '../lib/processes.js'
import { apiAt } from '../host/api.js'
import { siteName, traefikPath } from './orchestrator.js'
import { createDatabase, leaderNumber, networksOf, webService, type SwarmOrchestrator } from './stacks.js'

/** Skep, with the proxy of `skep http on`. */
export function skep(hosts: Hosts): SwarmOrchestrator {
  const laptop = new Laptop(hosts.outside)
  const bucket = new Bucket()
  let cluster: TestCluster | undefined
  const node = (number = 1) => cluster?.node(number) ?? assert.fail('Skep has not started')
  const dataFlags = '--network data'
  return {
    processes: 'skep',
    docker: () => node().docker,
    dataFlags,
    async start() {
      cluster = await managersOn(hosts.all.map(withOwnNode))
      await createProxy(node().skepd.socketPath, hosts.all.length)
      await laptop.ok('skep http on')
    },
    resume: (host) => node(host.number).skepd.restart('SIGKILL'),
    leader: async () => hosts.host(await leaderNumber(node().docker)),
    async deploy(release) {
      // The timed updates have no trial, so that all three do the same work.
      const trial = release.isBroken ? ['skep.update.errors=5%'] : []
      const web = webService(release, [`skep.http=${siteName}:8080`, 'skep.http.tls=off', ...trial])
      laptop.write('compose.yaml', JSON.stringify({ services: { web }, networks: networksOf(release) }))
      const { code, stdout, stderr } = await laptop.run('skep deploy web')
      assert.ok(code === 0 || (release.isBroken && code === 2), stdout + stderr)
    },
    startDatabase: (host) => createDatabase(node().docker, host.number, dataFlags),
    async protectDatabase() {
      await Promise.all([
        bucket.start(hosts.outside),
        ...hosts.all.map(({ socketPath }) => importRestic(socketPath)),
      ])
      laptop.write('aws.ini', bucket.credentials)
      await laptop.ok(`skep backup target ${bucket.url} --credentials aws.ini --key-file backup.key`)
      const labels = ['skep.backup=@hourly', 'skep.backup.mode=pause', 'skep.failover=1m']
      await node().docker.ok(`service update --detach --label-add ${labels.join(' --label-add ')} db`)
      await laptop.ok('skep backup now db')
    },
    async stop() {
      await cluster?.stop()
      await bucket.remove()
    },
  }
}

/** Creates the service that `skep http on` would, with Traefik as a mount. */
export async function createProxy(socketPath: string, replicas: number): Promise<void> {
  const { TaskTemplate, ...spec } = proxySpec({ image: 'site', replicas })
  // A writable mount could hold data, so Skep would not move a proxy back to a host that has returned.
  const Mounts = [{ Type: 'bind', Source: traefikPath(), Target: '/bin/traefik', ReadOnly: true }]
  const ContainerSpec = { ...TaskTemplate?.ContainerSpec, Command: ['traefik'], Mounts }
  await apiAt(socketPath)('POST', '/services/create', {
    ...spec,
    TaskTemplate: { ...TaskTemplate, ContainerSpec },
  })
}
