import assert from 'node:assert/strict'
import { becomes, type Scene } from '../scene.js'

const read = 'etcdctl --endpoints http://etcd:2379 get colour --print-value-only'

export const etcd: Scene = {
  name: 'etcd',
  images: ['etcd'],
  steps: {
    async 'three tasks form a cluster through `tasks.etcd` and reverse look-ups'(swarm) {
      const [first, ...others] = await swarm.tasks('etcd_etcd', 3)
      assert.ok(first)
      await becomes(() => first.run('etcdctl endpoint health --cluster 2>&1 | grep -c "is healthy"'), '3')
      await first.run('etcdctl put colour green')
      for (const task of others) await becomes(() => task.run(read), 'green')
    },
  },
  // One client is enough, because each read needs a quorum.
  probes: async (swarm) =>
    (await swarm.tasks('etcd_etcd', 3)).slice(-1).map((task) => task.probe(`${read} | grep -x green`)),
}
