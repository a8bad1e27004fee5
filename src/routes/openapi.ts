import swagger from '@fastify/swagger'
import swaggerUi from '@fastify/swagger-ui'
import Fastify, { type FastifyContextConfig, type FastifyInstance } from 'fastify'
import type { RouteContext } from './context.js'
import { schemaController, routerPath } from './serve.js'
import { maxApiVersion, minApiVersion } from './http/versions.js'
import { registerDockerRoutes } from './index.js'
import { hoistComponents } from './schema/components.js'
import { engineOperations } from './schema/engine/index.js'
import { addExamples, describeSamples } from './schema/examples/document.js'
import { tags } from './schema/tags.js'
import { documentedSchema } from './schema/document.js'
import { splitRoute } from './schema/route-name.js'
import { isOperation } from './schema/operation.js'

const description = `Skep is swarm mode for any container engine. To deploy a Compose project, wait for it and roll it back, **[read the guide](/docs/guide)**.

Below \`/skep/v1\`, the operations for stacks, deployments, the status and the watch are stable. The others are marked as experimental or internal, also in \`x-stability\`, and may change in any release. All other paths are the Docker Engine API (v${maxApiVersion}). Skep handles the requests about the swarm, and passes those about containers and images to the engine of the host.

<details><summary>Versions, decoding and access</summary>

Every path also exists with a version in front, from \`/v${minApiVersion}\` to \`/v${maxApiVersion}\`; without one the newest is meant. On Docker's routes, member names of a request match whatever their case, unknown members are ignored, and \`null\` means absent. Below \`/skep/v1\`, a member or parameter that is missing, unknown, repeated or of the wrong type gets 400, and changes nothing. Members that are empty are left out of responses; some lists and maps are \`null\` instead.

On the port for users, a client shows a TLS certificate from \`skep user add\`, as in \`curl --cacert ca.pem --cert cert.pem --key key.pem\`. Without a valid one, every operation returns 401. \`x-skep-role\` is the weakest role that may call an operation; weaker ones get 403. A viewer or deployer gets 400 or 413 for a request that is too large, and 429 with \`Retry-After\` for too many. The role \`deploy\` is experimental. The unix socket needs no certificate.

</details>`

/** A path prefix for documentation-only routes, so that they do not collide with the real pass-through routes. */
const documentedOnly = '/documented-only'

export interface Documentation {
  /** The OpenAPI document, as JSON. */
  readonly document: Buffer
  /** A Fastify instance that serves `/docs` (see `docs/page.ts`): Swagger UI and the OpenAPI document with examples. */
  readonly page: FastifyInstance
}

/** Generates the OpenAPI document and its page from the routes. Called on first use, to keep startup fast. */
export async function createDocumentation(context: RouteContext): Promise<Documentation> {
  const page = Fastify({ exposeHeadRoutes: false, schemaController })
  await page.register(swagger, {
    exposeHeadRoutes: true,
    openapi: {
      openapi: '3.0.3',
      info: {
        title: 'Skep',
        version: context.backend.daemon.version,
        description,
        license: { name: 'Apache-2.0', url: 'https://www.apache.org/licenses/LICENSE-2.0' },
      },
      servers: [{ url: '/' }],
      tags: [...tags],
    },
    transform: ({ url, route }) => describeRoute(url, route.config?.definition),
    transformObject: (input) => {
      if (!('openapiObject' in input)) return input.swaggerObject
      return addExamples(hoistComponents(input.openapiObject))
    },
  })
  await page.register(swaggerUi, { routePrefix: '/docs', transformSpecification: describeSamples })
  // Register the API routes only for their schemas. This instance serves nothing but the documentation.
  await page.register(async (scope) => registerDockerRoutes(scope, context))
  declareEngineOperations(page)
  await page.ready()
  const json = JSON.stringify(page.swagger(), undefined, 2)
  return { document: Buffer.from(`${json}\n`), page }
}

/** Returns a route's entry in the OpenAPI document. A route that is not a documented operation is hidden. */
function describeRoute(url: string, definition: FastifyContextConfig['definition']) {
  if (definition === undefined || !isOperation(definition)) return { url, schema: { hide: true } }
  return { url: routerPath({ route: definition.route }), schema: documentedSchema(definition) }
}

/** Registers the engine's operations so that they appear in the OpenAPI document. Clients cannot call these routes. */
function declareEngineOperations(page: FastifyInstance): void {
  for (const definition of Object.values(engineOperations)) {
    page.route({
      method: splitRoute(definition.route)[0],
      url: documentedOnly + routerPath(definition),
      config: { definition },
      handler: (_request, reply) => reply.callNotFound(),
    })
  }
}
