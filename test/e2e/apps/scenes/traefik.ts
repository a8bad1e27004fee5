import assert from 'node:assert/strict'
import { balances, get, type Scene } from '../scene.js'
import type { AppSwarm } from '../swarm.js'

const urls = (swarm: AppSwarm) => swarm.urls('traefik_traefik', 80)

export const traefik: Scene = {
  name: 'traefik',
  images: ['traefik', 'nginx'],
  steps: {
    async 'finds all tasks through the mounted socket'(swarm) {
      await swarm.task('traefik_traefik')
      for (const url of await urls(swarm)) {
        await balances(swarm, `${url}/shop`, 'shop', 3)
        await assert.rejects(swarm.outside.run(get(`${url}/store`)), /404 Not Found/)
      }
    },
  },
  probes: async (swarm) => (await urls(swarm)).map((url) => swarm.outside.probe(get(`${url}/shop`))),
  changes: {
    async 'follows a new label and a new replica'(swarm) {
      const label = 'traefik.http.routers.shop.rule=PathPrefix(`/store`)'
      await swarm.manager.ok(`service update --detach --label-add ${label} --replicas 4 traefik_shop`)
      for (const url of await urls(swarm)) await balances(swarm, `${url}/store`, 'shop', 4)
    },
  },
}
