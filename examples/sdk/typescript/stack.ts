// `node stack.js NAME FILE` deploys a Compose model, and rolls it back if it fails.
// `node stack.js NAME --remove` removes the stack with its volumes.
import { readFileSync } from 'node:fs'
import createClient from 'openapi-fetch'
import { Agent, setGlobalDispatcher } from 'undici'
import type { paths } from './skep.js'

const [id, file] = process.argv.slice(2)
const [ca, cert, key] = ['ca', 'cert', 'key'].map((name) =>
  readFileSync(`${process.env.SKEP_CERTS}/${name}.pem`),
)
setGlobalDispatcher(new Agent({ connect: { ca, cert, key } }))
const skep = createClient<paths>({ baseUrl: process.env.SKEP_URL })
const path = { id }

if (file === '--remove') {
  const { data, error } = await skep.DELETE('/skep/v1/stacks/{id}', {
    params: { path, query: { volumes: true } },
  })
  if (error) throw new Error(error.message)
  for (const { action, name, hostname } of data.volumes) console.log(`${action} ${name} on ${hostname}`)
} else {
  const { data, error } = await skep.POST('/skep/v1/stacks/{id}', {
    params: { path, query: { wait: true } },
    body: JSON.parse(readFileSync(file, 'utf8')),
  })
  if (error) throw new Error(error.message)
  console.log(`${data.deploymentId}: ${data.status}`)
  if (data.cause) console.log(`${data.cause.serviceName}: ${data.cause.text}`)
  if (data.rollbackTo) {
    const query = { from: data.deploymentId, to: data.rollbackTo, wait: true }
    const rollback = await skep.POST('/skep/v1/stacks/{id}/rollback', { params: { path, query } })
    if (rollback.error) throw new Error(rollback.error.message)
    console.log(`rollback: ${rollback.data.status}`)
  }
  process.exitCode = data.status === 'converged' ? 0 : 1
}
