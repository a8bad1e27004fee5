/**
 * The objects of a cluster, as the store holds them. `Tables` lists them.
 *
 * They are immutable: a change creates a new object that shares the unchanged parts. User input (`spec`) keeps Docker's
 * spelling, and our own fields are camelCase. Clients see only the fields that a route copies, mostly in
 * `routes/convert`. Times are Unix milliseconds, except those marked "cluster time" (see `ClusterClock`).
 */
export * from './objects/backup.js'
export * from './objects/drill.js'
export * from './objects/operation.js'
export type * from './objects/certificate.js'
export type * from './objects/cluster.js'
export type * from './objects/cluster-volume.js'
export type * from './objects/crash.js'
export type * from './objects/data-wait.js'
export type * from './objects/local-image.js'
export type * from './objects/local-volume.js'
export type * from './objects/meta.js'
export * from './objects/network.js'
export * from './objects/node.js'
export type * from './objects/secret.js'
export type * from './objects/service.js'
export type * from './objects/stack.js'
export * from './objects/stack-copy.js'
export type * from './objects/standby.js'
export * from './objects/tables.js'
export * from './objects/task.js'
export type * from './objects/task-status.js'
export type * from './objects/user.js'
export type * from './objects/volume-move.js'
