// The compiler is the test here: it fails if one of these mistakes compiles. Nothing runs this file.
import type { FastifyInstance } from 'fastify'
import { sendJson, sendNothing } from '../../../src/routes/http/response.js'
import { accessOperations } from '../../../src/routes/schema/access.js'
import { nodeOperations } from '../../../src/routes/schema/swarm.js'
import { serve } from '../../../src/routes/serve.js'
import { call, type Api } from '../../../src/routes/call.js'

void function mistakesOfHandlers(app: FastifyInstance): void {
  serve(app, accessOperations.grant, ({ params, body }, reply) => {
    // @ts-expect-error -- a parameter of the path
    void params.name
    // @ts-expect-error -- a member of the body
    void body.added
    // @ts-expect-error -- a required member of the response
    void sendJson(reply, { stakName: '', grants: [] })
    // @ts-expect-error -- the response has a body
    void sendNothing(reply)
    return sendJson(reply, { stackName: params.id, grants: body.add ?? [] })
  })
  serve(app, accessOperations.users, (_request, reply) => {
    const user = { name: '', role: 'view', stacks: [] } as const
    const misspelt = [{ ...user, expiresAtt: '' }]
    // @ts-expect-error -- an optional member, outside a literal
    void sendJson(reply, { users: misspelt })
    return sendJson(reply, { users: [{ ...user, expiresAt: '' }] })
  })
  serve(app, nodeOperations.remove, ({ query }, reply) => {
    // @ts-expect-error -- a parameter of the query
    void query.forse
    return sendNothing(reply)
  })
  // @ts-expect-error -- a response that bypasses the check
  serve(app, accessOperations.whoami, async () => ({ nam: '' }))
}

void async function mistakesOfClients(api: Api): Promise<void> {
  // @ts-expect-error -- the route
  await call(api, 'GET /skep/v1/user')
  // @ts-expect-error -- a parameter of the query
  await call(api, 'POST /skep/v1/prune', { query: { dryrun: true } })
  // @ts-expect-error -- a required parameter
  await call(api, 'POST /skep/v1/volumes/forget')
  // @ts-expect-error -- a member of the body
  await call(api, 'POST /skep/v1/swarm/recover', { json: { forse: true } })
  // @ts-expect-error -- a member of the response
  void (await call(api, 'GET /skep/v1/whoami')).rol
}
