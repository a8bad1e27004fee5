import assert from 'node:assert/strict'
import type { Lab } from './lab.js'
import { images } from './stack.js'
import { testYear } from './year.js'

testYear(2, (t, lab) => t.test('an init script outlasts the health check', () => deploySlowDatabase(lab)))

async function deploySlowDatabase(lab: Lab): Promise<void> {
  const { name, host } = lab.findDataNode(lab.stacks[0].db)
  const output = await lab.ok(`
echo 'create table a (); select pg_sleep(8); create table b ();' >init.sql
skep deploy -c - slow <<EOF
services:
  db:
    image: ${images.postgres}
    environment: { POSTGRES_PASSWORD: secret }
    volumes: [./init.sql:/docker-entrypoint-initdb.d/init.sql:ro]
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 1s, retries: 1 }
    deploy:
      placement: { constraints: [node.hostname == ${name}] }
      update_config: { monitor: 100ms }
EOF`)
  assert.match(output, /slow_db\.1: its health check has not passed yet/)
  const [first, ...successors] = (await host.docker.ok('ps -aq -f name=slow_db')).trim().split('\n')
  assert.deepEqual(successors, [])
  await host.docker.ok(`exec -i ${first} psql -U postgres -v ON_ERROR_STOP=1`, 'table a; table b')
}
