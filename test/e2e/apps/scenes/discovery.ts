import assert from 'node:assert/strict'
import { eventually } from '../../../lib/eventually.js'
import { balances, get, type Scene } from '../scene.js'
import type { AppSwarm } from '../swarm.js'

const urls = (swarm: AppSwarm) => swarm.urls('discovery_traefik', 8090)

/** The labels of each target that the Prometheus of a service has found, as sorted JSON. */
async function targetsOf(swarm: AppSwarm, service: string): Promise<readonly string[]> {
  const text = await (await swarm.task(service)).run(get('http://127.0.0.1:9090/api/v1/targets'))
  const { data } = JSON.parse(text) as { data: { droppedTargets: readonly object[] } }
  return data.droppedTargets.map((target) => JSON.stringify(target)).sort()
}

/** Traefik and Prometheus with `skep.api=discover`, on hosts 2 and 3. */
export const discovery: Scene = {
  name: 'discovery',
  images: ['traefik', 'prometheus', 'nginx'],
  steps: {
    async 'Traefik finds all tasks'(swarm) {
      await swarm.task('discovery_traefik')
      for (const url of await urls(swarm)) await balances(swarm, `${url}/blog`, 'blog', 3)
    },
    async 'Prometheus finds the same nodes, services and tasks as with the full API'(swarm) {
      await eventually('the same targets', async () => {
        const targets = await targetsOf(swarm, 'discovery_prometheus')
        assert.deepEqual(targets, await targetsOf(swarm, 'discovery_reference'))
        for (const ofRole of ['node_manager_leader":"true', 'container_image":"nginx', 'label_team":"news'])
          assert.ok(targets.join().includes(ofRole), ofRole)
        return true
      })
    },
  },
  probes: async (swarm) => (await urls(swarm)).map((url) => swarm.outside.probe(get(`${url}/blog`))),
  changes: {
    async 'Traefik follows a new label and a new replica'(swarm) {
      const label = 'traefik.http.routers.blog.rule=PathPrefix(`/news`)'
      await swarm.manager.ok(`service update --detach --label-add ${label} --replicas 4 discovery_blog`)
      for (const url of await urls(swarm)) await balances(swarm, `${url}/news`, 'blog', 4)
    },
  },
}
