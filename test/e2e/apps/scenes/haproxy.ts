import { balances, becomes, get, type Scene } from '../scene.js'
import type { AppSwarm } from '../swarm.js'

const urls = (swarm: AppSwarm) => swarm.urls('haproxy_balancer', 8081)

/** Prints the number of servers with an address. HAProxy puts the others into maintenance. */
const countServers = (url: string) => `${get(`${url}/stats;csv`)} | grep ^web,web- | grep -vc MAINT`

async function hasServers(swarm: AppSwarm, count: number): Promise<void> {
  await swarm.task('haproxy_balancer')
  for (const url of await urls(swarm)) {
    await becomes(() => swarm.outside.run(countServers(url)), String(count))
    await balances(swarm, url, 'web', count)
  }
}

export const haproxy: Scene = {
  name: 'haproxy',
  images: ['haproxy'],
  steps: { 'fills its `server-template` with 19 tasks': (swarm) => hasServers(swarm, 19) },
  probes: async (swarm) =>
    (await urls(swarm)).map((url) => swarm.outside.probe(`${get(url)} && [ $(${countServers(url)}) = 19 ]`)),
  changes: {
    async 'follows the number of replicas'(swarm) {
      await swarm.manager.ok('service scale --detach haproxy_web=25')
      await hasServers(swarm, 25)
      await swarm.manager.ok('service scale --detach haproxy_web=2')
      for (const url of await urls(swarm)) await becomes(() => swarm.outside.run(countServers(url)), '2')
    },
  },
}
