export { NodeVolumes } from './volumes/node-volumes.js'
export { NodeImages } from './images/node-images.js'
export { NodeBackups } from './backups/node-backups.js'
export type { ResticPlace } from './backups/container.js'
