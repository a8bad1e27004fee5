/**
 * TypeBox schemas for the specs that users write, with Docker's field names, and the types derived from them. schema.ts
 * explains the annotations.
 */
export * from './container-spec.js'
export * from './driver.js'
export * from './mount.js'
export * from './network-spec.js'
export * from './node-spec.js'
export * from './resources.js'
export * from './secret-spec.js'
export * from './service-spec.js'
export * from './swarm-spec.js'
export * from './task-spec.js'
export * from './volume-spec.js'
export { canonicalize } from './canonical.js'
export { componentName, type Spec, type WithName } from './schema.js'
