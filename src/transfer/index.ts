export { invoke, relay, serveCall, transferPrefix, type Callee } from './calls.js'
export { NodeVolumes } from './volumes/node-volumes.js'
export { volumeCalls, type NodeVolume } from './volumes/protocol.js'
export { volumeMoverLoop } from './volumes/mover.js'
