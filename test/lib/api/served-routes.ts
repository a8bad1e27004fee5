import type { Operation, RouteDefinition, ApiRole } from '../../../src/routes/schema/operation.js'
import { execSocket, watchOperation } from '../../../src/routes/schema/watch.js'
import { routerPath } from '../../../src/routes/serve.js'
import { registerUiRoutes } from '../../../src/routes/ui/index.js'
import { testApp } from '../../unit/routes/fake-backend.js'
import { allFeatures } from '../features.js'

async function collect(): Promise<ReadonlyMap<string, RouteDefinition | Operation>> {
  const routes = new Map<string, RouteDefinition>(
    [watchOperation, execSocket].map((socket) => [`WS ${routerPath(socket)}`, socket]),
  )
  const { app } = testApp(undefined, allFeatures)
  app.addHook('onRoute', ({ method, url, config }) => {
    if (config?.definition === undefined) throw new Error(`${url} has no definition: register it with serve`)
    routes.set(`${String(method)} ${url}`, config.definition)
  })
  registerUiRoutes(app, { mode: 'full', directory: '' })
  await app.ready()
  await app.close()
  return routes
}

/** All routes of skepd, by a name such as `GET /nodes/:id`. A WebSocket has the method `WS`. */
export const servedRoutes = await collect()

const needing = (role: ApiRole) =>
  [...servedRoutes].flatMap(([name, route]) => (route.role === role ? name : []))

export const operationsByRole = {
  discover: needing('discover'),
  view: needing('view'),
  deploy: needing('deploy'),
  admin: needing('admin'),
}
