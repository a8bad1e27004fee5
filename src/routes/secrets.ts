import type { FastifyInstance } from 'fastify'
import { byText } from '../env/order.js'
import { findConfig, findSecret } from '../manager/control/lookup.js'
import { isOlderThan } from '../model/api-version.js'
import { badRequest } from '../model/errors.js'
import type { Config, Secret } from '../model/objects.js'
import type { ConfigSpec, SecretSpec } from '../model/spec/index.js'
import type { Plain, WithId } from './context.js'
import { encodeConfig, encodeSecret } from './convert/secret.js'
import { sendJson, sendList, sendNothing, sendObject } from './http/response.js'
import { Filters } from '../model/filters.js'
import { dataVersion } from './http/query.js'
import { configOperations, secretOperations } from './schema/secrets.js'

/** The API versions that introduced secrets, configs and templating. */
const secretsSince = '1.25'
const configsSince = '1.30'
const templatingSince = '1.37'

/** Behaviour: moby daemon/server/router/swarm, daemon/cluster/secrets.go. */
export function secretRoutes(app: FastifyInstance): void {
  const operations = secretOperations
  const config = { since: secretsSince }

  app.get<Plain>('/secrets', { schema: operations.list, config }, async (request, reply) => {
    const filters = Filters.parse(request.query, ['id', 'name', 'names', 'label'])
    const { view } = await request.access.manager()
    return sendList(reply, selectByName(view.secrets.list(), filters), encodeSecret)
  })

  app.get<WithId>('/secrets/:id', { schema: operations.inspect, config }, async (request, reply) => {
    const { view } = await request.access.manager()
    return sendObject(reply, findSecret(view, request.params.id), encodeSecret)
  })

  app.post<{ Body: SecretSpec }>(
    '/secrets/create',
    { schema: operations.create, config },
    async ({ access, body, apiVersion }, reply) => {
      checkTemplating('secret', body, apiVersion)
      const { control } = await access.manager()
      const { id } = await control.createSecret({ spec: body })
      return sendJson(reply, { ID: id }, 201)
    },
  )

  app.post<WithId & { Body: SecretSpec }>(
    '/secrets/:id/update',
    { schema: operations.update, config },
    async ({ access, params, query, body }, reply) => {
      const version = dataVersion(query, 'secret')
      const { control } = await access.manager()
      await control.updateSecret({ id: params.id, version, spec: body })
      return sendNothing(reply)
    },
  )

  app.delete<WithId>(
    '/secrets/:id',
    { schema: operations.remove, config },
    async ({ access, params }, reply) => {
      const { control } = await access.manager()
      await control.removeSecret({ id: params.id })
      return sendNothing(reply, 204)
    },
  )
}

/** Behaviour: moby daemon/server/router/swarm, daemon/cluster/configs.go. */
export function configRoutes(app: FastifyInstance): void {
  const operations = configOperations
  const config = { since: configsSince }

  app.get<Plain>('/configs', { schema: operations.list, config }, async (request, reply) => {
    const filters = Filters.parse(request.query, ['id', 'name', 'label'])
    const { view } = await request.access.manager()
    return sendList(reply, selectByName(view.configs.list(), filters), encodeConfig)
  })

  app.get<WithId>('/configs/:id', { schema: operations.inspect, config }, async (request, reply) => {
    const { view } = await request.access.manager()
    return sendObject(reply, findConfig(view, request.params.id), encodeConfig)
  })

  app.post<{ Body: ConfigSpec }>(
    '/configs/create',
    { schema: operations.create, config },
    async ({ access, body, apiVersion }, reply) => {
      checkTemplating('config', body, apiVersion)
      const { control } = await access.manager()
      const { id } = await control.createConfig({ spec: body })
      return sendJson(reply, { ID: id }, 201)
    },
  )

  app.post<WithId & { Body: ConfigSpec }>(
    '/configs/:id/update',
    { schema: operations.update, config },
    async ({ access, params, query, body }, reply) => {
      const version = dataVersion(query, 'config')
      const { control } = await access.manager()
      await control.updateConfig({ id: params.id, version, spec: body })
      return sendNothing(reply)
    },
  )

  app.delete<WithId>(
    '/configs/:id',
    { schema: operations.remove, config },
    async ({ access, params }, reply) => {
      const { control } = await access.manager()
      await control.removeConfig({ id: params.id })
      return sendNothing(reply, 204)
    },
  )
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
    const name = spec.Name ?? ''
    const isSelected =
      !isNamed ||
      filters.get('id').some((prefix) => id.startsWith(prefix)) ||
      filters.get('names').includes(name) ||
      prefixes.some((prefix) => name.toLowerCase().startsWith(prefix))
    return isSelected && filters.allowsLabels('label', spec.Labels)
  })
  return filters.has('name') || filters.has('names')
    ? selected.sort(byText(({ spec }) => spec.Name))
    : selected
}
