// Skep's additions to Docker's swarm. Only the entry points of `skepd` and `skep` import this list.
export { backups } from './backups/index.js'
export { csi } from './csi/index.js'
export { discovery } from './discovery/index.js'
export { https } from './https/index.js'
export { images } from './images/index.js'
export { notifications } from './notifications/index.js'
export { usage } from './usage/index.js'
