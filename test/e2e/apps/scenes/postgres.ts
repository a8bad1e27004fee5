import assert from 'node:assert/strict'
import { becomes, type Scene } from '../scene.js'

const sql = (host: string, query: string) => `psql -qAt -h ${host} -c "${query}"`
const countOrders = 'SELECT count(*) FROM orders'

export const postgres: Scene = {
  name: 'postgres',
  images: ['postgres'],
  steps: {
    async 'accepts only the password from the secret'(swarm) {
      const app = await swarm.task('postgres_app')
      await becomes(() => app.run(sql('db', 'SELECT 1')), '1')
      await assert.rejects(app.run(`PGPASSWORD=wrong ${sql('db', 'SELECT 1')}`), /authentication failed/)
    },
    async 'streams to a standby on another host'(swarm) {
      const app = await swarm.task('postgres_app')
      await becomes(() => app.run(sql('standby', 'SELECT pg_is_in_recovery()')), 't')
      await app.run(sql('db', 'CREATE TABLE orders AS SELECT generate_series(1, 10000) AS id'))
      await becomes(() => app.run(sql('standby', countOrders)), '10000')
    },
  },
  async probes(swarm) {
    const app = await swarm.task('postgres_app')
    // An unchanged sender PID proves that the standby's connection has never broken.
    const sender = sql('db', 'SELECT pid FROM pg_stat_replication')
    return [app.probe(`${sender} | grep -x ${await app.run(sender)}`)]
  },
  changes: {
    async 'a new task has the data, and the standby finds it'(swarm) {
      const app = await swarm.task('postgres_app')
      await swarm.manager.ok('service update --quiet --force postgres_db')
      await becomes(() => app.run(sql('db', countOrders)), '10000')
      await app.run(sql('db', 'INSERT INTO orders VALUES (0)'))
      await becomes(() => app.run(sql('standby', countOrders)), '10001')
    },
  },
}
