export { NodeVolumes } from './volumes/node-volumes.js'
export { NodeImages } from '../../features/images/worker/node-images.js'
export { NodeBackups } from '../../features/backups/worker/node-backups.js'
export type { ResticPlace } from '../../features/backups/worker/container.js'
