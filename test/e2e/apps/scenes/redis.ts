import { becomes, type Scene } from '../scene.js'

export const redis: Scene = {
  name: 'redis',
  images: ['redis'],
  steps: {
    async 'three tasks agree on one primary through `tasks.redis`'(swarm) {
      const everywhere = async (script: string) => {
        const tasks = await swarm.tasks('redis_redis', 3)
        return (await Promise.all(tasks.map((task) => task.run(script)))).sort()
      }
      // Only the primary accepts a write.
      await becomes(
        () => everywhere('redis-cli set colour blue | cut -d " " -f 1'),
        ['OK', 'READONLY', 'READONLY'],
      )
      await becomes(() => everywhere('redis-cli get colour'), ['blue', 'blue', 'blue'])
      await becomes(() => everywhere('redis-cli -h redis get colour'), ['blue', 'blue', 'blue'])
    },
  },
  probes: async (swarm) =>
    (await swarm.tasks('redis_redis', 3)).map((task) =>
      task.probe('redis-cli -h redis get colour | grep -x blue'),
    ),
}
