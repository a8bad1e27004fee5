import type { Hosts } from '../../test/lib/hosts/hosts.js'
import { traefikFlags, traefikLabels, traefikPath } from './orchestrator.js'
import { createDatabase, leaderNumber, networksOf, webService, type SwarmOrchestrator } from './stacks.js'

/** Docker's swarm mode, with Traefik's provider for it. */
export function swarm(hosts: Hosts): SwarmOrchestrator {
  const { docker, address } = hosts.host(1)
  const deployStack = async (name: string, service: object, flag: string, networks = {}) => {
    const stack = {
      services: { [name]: service },
      networks: { ...networks, default: { name: 'proxy', external: true } },
    }
    await docker.ok(`stack deploy --quiet ${flag} --resolve-image never -c - ${name}`, JSON.stringify(stack))
  }
  // A virtual IP needs IPVS, which not every kernel has.
  const dataFlags = '--network data --endpoint-mode dnsrr'
  return {
    processes: undefined,
    docker: () => docker,
    dataFlags,
    async start() {
      await docker.ok(`swarm init --advertise-addr ${address}`)
      const token = (await docker.ok('swarm join-token -q manager')).trim()
      for (const host of hosts.all.slice(1)) await host.docker.ok(`swarm join --token ${token} ${address}`)
      await docker.ok('network create --driver overlay proxy')
      const provider = ['exposedbydefault=false', 'refreshseconds=1'].map(
        (flag) => `--providers.swarm.${flag}`,
      )
      const proxy = {
        image: 'site',
        command: ['traefik', ...traefikFlags, ...provider],
        volumes: [`${traefikPath()}:/bin/traefik`, '/run/docker.sock:/var/run/docker.sock'],
        ports: [{ target: 80, published: 80, mode: 'host' }],
        deploy: { mode: 'global', restart_policy: { delay: '1s' } },
      }
      await deployStack('proxy', proxy, '--detach')
    },
    resume: () => Promise.resolve(),
    leader: async () => hosts.host(await leaderNumber(docker)),
    deploy(release) {
      const labels = [
        ...traefikLabels,
        'traefik.http.services.web.loadbalancer.server.port=8080',
        'traefik.swarm.network=proxy',
      ]
      return deployStack('web', webService(release, labels), '--detach=false', networksOf(release))
    },
    startDatabase: (host) => createDatabase(docker, host.number, dataFlags),
  }
}
