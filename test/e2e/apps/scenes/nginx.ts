import assert from 'node:assert/strict'
import { balances, get, type Scene } from '../scene.js'
import type { AppSwarm } from '../swarm.js'

const urls = (swarm: AppSwarm) => swarm.urls('nginx_front', 8080)

async function reachesApi(swarm: AppSwarm, hostname: string): Promise<void> {
  await swarm.tasks('nginx_front', 3)
  for (const url of await urls(swarm)) await balances(swarm, `${url}/api`, hostname, 2)
}

export const nginx: Scene = {
  name: 'nginx',
  images: ['nginx'],
  steps: {
    'finds a service with `resolver 127.0.0.11`': (swarm) => reachesApi(swarm, 'api'),
    async 'responds with 502 for a service that does not exist'(swarm) {
      for (const url of await urls(swarm))
        await assert.rejects(swarm.outside.run(get(`${url}/missing`)), /502 Bad/)
    },
  },
  probes: async (swarm) => (await urls(swarm)).map((url) => swarm.outside.probe(get(`${url}/api`))),
  changes: {
    async 'follows a rolling update'(swarm) {
      await swarm.manager.ok('service update --detach --hostname new-{{.Task.Slot}} nginx_api')
      await reachesApi(swarm, 'new')
    },
    async 'finds a service that was removed and deployed again'(swarm) {
      await swarm.manager.ok('service rm nginx_api')
      await swarm.deploy('nginx')
      await reachesApi(swarm, 'api')
    },
  },
}
