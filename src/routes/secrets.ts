import type { FastifyInstance } from 'fastify'
import { byText } from '../env/order.js'
import { findConfig, findSecret } from '../manager/control/lookup.js'
import { isOlderThan } from '../model/api-version.js'
import { badRequest } from '../model/errors.js'
import type { Config, Secret } from '../model/objects.js'
import type { ConfigSpec, SecretSpec } from '../model/spec/index.js'
import type { View } from '../store/store.js'
import { encodeConfig, encodeSecret } from './convert/secret.js'
import { sendJson, sendList, sendNothing, sendObject } from './http/response.js'
import { Filters } from '../model/filters.js'
import { parseObjectVersion } from './http/query.js'
import { configOperations, secretOperations } from './schema/secrets.js'
import { serve } from './serve.js'

/** The API version that introduced templating. */
const templatingSince = '1.37'

/** The differences between the routes of secrets and those of configs. */
interface DataKind<T extends Secret | Config> {
  readonly kind: 'secret' | 'config'
  readonly operations: typeof secretOperations | typeof configOperations
  readonly filters: readonly string[]
  readonly list: (view: View) => readonly T[]
  readonly find: (view: View, ref: string) => T
  readonly encode: (object: T) => Buffer
}

/** Behaviour: moby daemon/server/router/swarm, daemon/cluster/secrets.go and configs.go. */
export function registerSecretRoutes(app: FastifyInstance): void {
  registerDataRoutes(app, {
    kind: 'secret',
    operations: secretOperations,
    filters: ['id', 'name', 'names', 'label'],
    list: (view) => view.secrets.by('state', 'current'),
    find: findSecret,
    encode: encodeSecret,
  })
  registerDataRoutes(app, {
    kind: 'config',
    operations: configOperations,
    filters: ['id', 'name', 'label'],
    list: (view) => view.configs.by('state', 'current'),
    find: findConfig,
    encode: encodeConfig,
  })
}

function registerDataRoutes<T extends Secret | Config>(app: FastifyInstance, data: DataKind<T>): void {
  const { kind, operations, list, find, encode } = data
  const noun = kind === 'secret' ? 'Secret' : 'Config'

  serve(app, operations.list, async (request, reply) => {
    const filters = Filters.parse(request.query, data.filters)
    const { view } = await request.access.manager()
    return sendList(reply, selectByName(list(view), filters), encode)
  })

  serve(app, operations.inspect, async (request, reply) => {
    const { view } = await request.access.manager()
    return sendObject(reply, find(view, request.params.id), encode)
  })

  serve(app, operations.create, async ({ access, body, apiVersion }, reply) => {
    checkTemplating(kind, body, apiVersion)
    const { control } = await access.manager()
    const { id } = await control[`create${noun}`]({ spec: body })
    return sendJson(reply, { ID: id })
  })

  serve(app, operations.update, async (request, reply) => {
    const version = parseObjectVersion(request.query, kind)
    const { control } = await request.access.manager()
    await control[`update${noun}`]({ id: request.params.id, version, spec: request.body })
    return sendNothing(reply)
  })

  serve(app, operations.remove, async ({ access, params }, reply) => {
    const { control } = await access.manager()
    await control[`remove${noun}`]({ id: params.id })
    return sendNothing(reply)
  })
}

function checkTemplating(kind: 'secret' | 'config', spec: SecretSpec | ConfigSpec, apiVersion: string): void {
  if (spec.Templating === undefined || !isOlderThan(apiVersion, templatingSince)) return
  throw badRequest(`${kind} templating is not supported on the specified API version: ${apiVersion}`)
}

/**
 * Filters secrets or configs. Unlike in other list endpoints, the ID and name filters are ORed together. Label filters
 * must all match.
 */
function selectByName<T extends Secret | Config>(objects: readonly T[], filters: Filters): readonly T[] {
  const isNamed = ['id', 'name', 'names'].some((key) => filters.has(key))
  const prefixes = filters.get('name').map((name) => name.toLowerCase())
  const selected = objects.filter(({ id, spec }) => {
    const name = spec.Name
    const isSelected =
      !isNamed ||
      filters.get('id').some((prefix) => id.startsWith(prefix)) ||
      filters.get('names').includes(name) ||
      prefixes.some((prefix) => name.toLowerCase().startsWith(prefix))
    return isSelected && filters.allowsLabels('label', spec.Labels)
  })
  if (filters.has('name') || filters.has('names')) selected.sort(byText(({ spec }) => spec.Name))
  return selected
}
