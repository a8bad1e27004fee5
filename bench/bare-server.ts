// A minimal server on the same libraries as skepd: HTTP on a UNIX socket, and one disk write for each new object.
// Usage: `bare-server.js --host unix://SOCKET --data-root DIRECTORY`.
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import fastify from 'fastify'
import { DatabaseThread } from '../src/env/db/database-thread.js'

const { values } = parseArgs({
  options: { host: { type: 'string', default: '' }, 'data-root': { type: 'string', default: '' } },
})
await mkdir(values['data-root'])
const db = await DatabaseThread.open(join(values['data-root'], 'bare.db'), {
  schema: ['CREATE TABLE IF NOT EXISTS objects (id INTEGER PRIMARY KEY, data TEXT)'],
})
const app = fastify()
let lastId = 0
app.get('/_ping', () => 'OK')
/** This response has the size of the JSON of ten small services. */
const services = Buffer.alloc(5000, ' ')
app.get('/services', () => services)
app.get('/tasks', () => [])
app.delete('/services/:id', () => null)
app.post('/services/create', async ({ body }) => {
  const ID = ++lastId
  await db.write([{ sql: 'INSERT INTO objects VALUES (?, ?)', params: [ID, JSON.stringify(body)] }])
  return { ID }
})
await app.listen({ path: values.host.replace('unix://', '') })
