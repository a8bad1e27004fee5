import { userRoles } from '../../model/access.js'

/** `discover` is the role of a task's discovery socket. It comes before the roles of users. */
const ranks = ['discover', ...userRoles] as const
export type ApiRole = (typeof ranks)[number]

/**
 * The weakest role that may call each operation: a method and a route, or `WS` and a route for a WebSocket. An
 * operation that is not listed needs `admin`, but a test demands that every route is listed.
 *
 * A route below `admin` must read the swarm and call nodes only through `request.access`, and must not show the engine's
 * objects. One of `discover` must read it through `access.read`.
 */
export const operationsByRole: Readonly<Record<ApiRole, readonly string[]>> = {
  discover: words(`
    GET /_ping, HEAD /_ping, GET /version, GET /nodes, GET /nodes/:id, GET /services, GET /tasks, GET /networks`),
  view: words(`
    GET /info, GET /events, GET /services/:id, GET /services/:id/logs, GET /tasks/:id, GET /tasks/:id/logs,
    GET /networks/, GET /networks/*, GET /secrets, GET /secrets/:id, GET /configs, GET /configs/:id,
    GET /volumes, GET /volumes/*, GET /skep/v1/volumes, GET /skep/v1/backups,
    GET /skep/v1/status, GET /skep/v1/usage, GET /skep/v1/watch, WS /skep/v1/watch, GET /skep/v1/tasks/:id/explain,
    GET /skep/v1/deployments/:id,
    GET /skep/v1/services/:id/history, GET /skep/v1/stacks/:id/history, GET /skep/v1/stacks/:id/logs, GET /skep/v1/traffic,
    GET /skep/v1/whoami, GET /skep/v1/grants, GET /skep/v1/audit,
    GET /openapi.json, GET /ui, GET /ui/*, GET /ui/assets/:name`),
  deploy: words(`
    POST /services/create, POST /services/:id/update, DELETE /services/:id,
    POST /skep/v1/services/:id/rollback, POST /skep/v1/services/:id/run, GET /skep/v1/services/:id/probe,
    POST /networks/create, DELETE /networks/*,
    POST /secrets/create, POST /secrets/:id/update, DELETE /secrets/:id,
    POST /configs/create, POST /configs/:id/update, DELETE /configs/:id,
    POST /skep/v1/stacks/:id, POST /skep/v1/stacks/:id/plan, POST /skep/v1/stacks/:id/images,
    GET /skep/v1/service-data, GET /distribution/*,
    GET /containers/:id/json, POST /containers/:id/exec, POST /containers/:id/attach, POST /containers/:id/resize,
    POST /exec/:id/start, POST /exec/:id/resize, GET /exec/:id/json, WS /skep/v1/exec/:id/ws`),
  admin: words(`
    GET /swarm, GET /swarm/unlockkey, POST /swarm/init, POST /swarm/join, POST /swarm/leave, POST /swarm/update,
    POST /swarm/unlock, POST /skep/v1/backup, POST /skep/v1/restore, POST /skep/v1/recover,
    POST /nodes/:id/update, DELETE /nodes/:id, GET /skep/v1/nodes/:id/drain-plan,
    GET /skep/v1/users, POST /skep/v1/users, DELETE /skep/v1/users/:id, POST /skep/v1/stacks/:id/grants,
    GET /skep/v1/keys, POST /skep/v1/keys/rotate,
    POST /networks/prune, POST /networks/:id/connect, POST /networks/:id/disconnect, GET /skep/v1/network/diff,
    POST /volumes/create, POST /volumes/prune, POST /volumes/*, PUT /volumes/*, DELETE /volumes/*,
    POST /skep/v1/volumes/use, POST /skep/v1/volumes/forget,
    POST /skep/v1/volume-moves, GET /skep/v1/volume-moves/:id, POST /skep/v1/volume-moves/:id/cancel,
    POST /skep/v1/backups/target, DELETE /skep/v1/backups/target, POST /skep/v1/backups/run,
    POST /skep/v1/backups/image, POST /skep/v1/backups/take-over, POST /skep/v1/backups/restore-plan,
    GET /skep/v1/backups/snapshots, POST /skep/v1/backups/restore-volumes, POST /skep/v1/backups/restore-swarm,
    GET /skep/v1/doctor, GET /skep/v1/path, GET /skep/v1/paths, POST /skep/v1/prune, POST /skep/v1/rebalance,
    POST /skep/v1/problems/:id/acknowledge, POST /skep/v1/notify/test, POST /skep/v1/images/store,
    GET /containers/json, POST /containers/create, DELETE /containers/:id, POST /containers/:id/start,
    POST /containers/:id/restart, POST /containers/:id/stop, POST /containers/:id/kill, POST /containers/:id/rename,
    GET /containers/*, HEAD /containers/*, POST /containers/*, PUT /containers/*, DELETE /containers/*,
    GET /exec/*, POST /exec/*, GET /images/*, POST /images/*, DELETE /images/*,
    GET /plugins, GET /plugins/*, POST /plugins/*, PUT /plugins/*, DELETE /plugins/*,
    POST /build, POST /build/*, POST /commit, POST /auth, POST /session, POST /grpc, GET /system/df,
    OPTIONS /*, POST /build/prune,
    GET /docs, GET /docs/, GET /docs/*, GET /docs/skep.svg, GET /docs/skep.css, GET /docs/skep.js`),
}

const neededRoles = new Map(
  ranks.flatMap((role) => operationsByRole[role].map((name) => [name, role] as const)),
)

export function roleFor(operation: string): ApiRole {
  return neededRoles.get(operation) ?? 'admin'
}

export function mayCall(role: ApiRole, operation: string): boolean {
  return ranks.indexOf(role) >= ranks.indexOf(roleFor(operation))
}

function words(list: string): readonly string[] {
  return list.split(',').map((name) => name.trim())
}
