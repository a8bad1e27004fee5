import { ConfigSpecSchema, SecretSpecSchema } from '../../model/spec/index.js'
import { list } from '../../model/spec/schema.js'
import { ConfigSchema, IdResponseSchema, SecretSchema } from './objects.js'
import { filtersArgument, listOrder, operation, versionArgument } from './operation.js'

const kinds = {
  secret: {
    tag: 'Secret',
    since: '1.25',
    keys: '`label`, and `id`, `name` or `names` (whole names), of which one is enough',
    object: SecretSchema,
    spec: SecretSpecSchema,
  },
  config: {
    tag: 'Config',
    since: '1.30',
    keys: '`label`, and `id` or `name`, of which one is enough',
    object: ConfigSchema,
    spec: ConfigSpecSchema,
  },
} as const

function dataOperations<Kind extends keyof typeof kinds>(kind: Kind) {
  const { tag, since, keys } = kinds[kind]
  const object: (typeof kinds)[Kind]['object'] = kinds[kind].object
  const spec: (typeof kinds)[Kind]['spec'] = kinds[kind].spec
  return {
    list: operation({
      route: `GET /${kind}s`,
      role: 'view',
      since,
      id: `${tag}List`,
      summary: `List ${kind}s`,
      description: listOrder,
      query: { filters: filtersArgument(keys) },
      responses: { 200: { description: `The ${kind}s.`, schema: list(object) } },
    }),
    inspect: operation({
      route: `GET /${kind}s/{id}`,
      role: 'view',
      since,
      id: `${tag}Inspect`,
      summary: `Inspect a ${kind}`,
      description: `The response ${kind === 'secret' ? 'does not contain' : 'contains'} the data.`,
      responses: { 200: { description: `The ${kind}.`, schema: object } },
    }),
    create: operation({
      route: `POST /${kind}s/create`,
      role: 'deploy',
      since,
      id: `${tag}Create`,
      summary: `Create a ${kind}`,
      description: `Containers can read it if their service refers to it in \`TaskTemplate.ContainerSpec.${tag}s\`.`,
      body: spec,
      responses: { 201: { description: `The ${kind} has been created.`, schema: IdResponseSchema } },
      errors: [409],
    }),
    update: operation({
      route: `POST /${kind}s/{id}/update`,
      role: 'deploy',
      since,
      id: `${tag}Update`,
      summary: `Update a ${kind}`,
      description: `Changes the labels. The body must contain the current name. If the ${kind} and the body have the same stack label, other data creates a new ${kind} under that name. The old one leaves the lists, and services keep it until an update gives them the new ID. Any other change of the data is refused.`,
      query: { version: versionArgument },
      required: ['version'],
      body: spec,
      responses: { 200: `The ${kind} has been updated.` },
    }),
    remove: operation({
      route: `DELETE /${kind}s/{id}`,
      role: 'deploy',
      since,
      id: `${tag}Delete`,
      summary: `Remove a ${kind}`,
      description: `Refused while a service refers to the ${kind}.`,
      responses: { 204: `The ${kind} has been removed.` },
    }),
  }
}

export const secretOperations = dataOperations('secret')
export const configOperations = dataOperations('config')
