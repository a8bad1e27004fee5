// The list of optional features that Skep adds to Swarm mode. Only the entry points of `skepd` and `skep` import it.
export { backups } from './backups/index.js'
export { csi } from './csi/index.js'
export { discovery } from './discovery/index.js'
export { https } from './https/index.js'
export { images } from './images/index.js'
export { notifications } from './notifications/index.js'
export { search } from './search/index.js'
export { usage } from './usage/index.js'
