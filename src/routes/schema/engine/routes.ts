import type { Operation, RouteDefinition } from '../operation.js'
import { int } from '../../../model/spec/schema.js'

/**
 * The engine's routes that need a definition of their own, because Skep modifies them, opens them to users with the
 * role `deploy`, or lets a client hijack their connection. The other files of this directory add their schemas, which
 * only the OpenAPI document loads.
 */
export const relayedRoutes = {
  listContainers: { route: 'GET /containers/json', role: 'admin' },
  createContainer: { route: 'POST /containers/create', role: 'admin' },
  inspectContainer: { route: 'GET /containers/{id}/json', role: 'deploy' },
  removeContainer: { route: 'DELETE /containers/{id}', role: 'admin' },
  start: { route: 'POST /containers/{id}/start', role: 'admin' },
  restart: { route: 'POST /containers/{id}/restart', role: 'admin' },
  stop: { route: 'POST /containers/{id}/stop', role: 'admin' },
  kill: { route: 'POST /containers/{id}/kill', role: 'admin' },
  rename: { route: 'POST /containers/{id}/rename', role: 'admin' },
  attach: { route: 'POST /containers/{id}/attach', role: 'deploy' },
  resize: { route: 'POST /containers/{id}/resize', role: 'deploy' },
  exec: { route: 'POST /containers/{id}/exec', role: 'deploy' },
  startExec: { route: 'POST /exec/{id}/start', role: 'deploy' },
  resizeExec: {
    route: 'POST /exec/{id}/resize',
    role: 'deploy',
    query: { h: int('Rows.'), w: int('Columns.') },
  },
  inspectExec: { route: 'GET /exec/{id}/json', role: 'deploy' },
  build: { route: 'POST /build', role: 'admin' },
  pruneBuilds: { route: 'POST /build/prune', role: 'admin' },
  pruneImages: { route: 'POST /images/prune', role: 'admin' },
  pruneVolumes: { route: 'POST /volumes/prune', role: 'admin' },
  diskUsage: { route: 'GET /system/df', role: 'admin' },
  distribution: { route: 'GET /distribution/*', role: 'deploy', since: '1.30' },
  auth: { route: 'POST /auth', role: 'admin' },
  session: { route: 'POST /session', role: 'admin' },
  grpc: { route: 'POST /grpc', role: 'admin' },
} as const satisfies Record<string, RouteDefinition & Pick<Operation, 'query'>>
