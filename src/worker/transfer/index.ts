export { NodeVolumes } from './volumes/node-volumes.js'
export { NodeImages } from './images/node-images.js'
export { DataInspector, type InspectedData } from './volumes/data-inspector.js'
