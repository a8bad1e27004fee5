// Drains a node with its data, or restores a stack's set, with one call and one wait.
import createClient from 'openapi-fetch'
import type { paths } from './skep.js'

const skep = createClient<paths>({ baseUrl: process.env.SKEP_URL })
const [work, name = ''] = process.argv.slice(2)

const started =
  work === 'drain'
    ? await skep.POST('/skep/v1/nodes/{id}/drain', {
        params: { path: { id: name }, query: { moveData: true } },
      })
    : await skep.POST('/skep/v1/backups/restore-set', { body: { stackName: name } })
const id = started.data?.operationId
if (id === undefined) throw new Error(started.error?.message)

const { data, error } = await skep.GET('/skep/v1/operations/{id}', {
  params: { path: { id }, query: { wait: true } },
})
if (data === undefined) throw new Error(error.message)
console.log(`${data.state}: ${data.message}`)
