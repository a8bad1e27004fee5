export { createWitnessObject, type ObjectStore, type ObjectVersion, type WitnessLocation } from './object.js'
export { probeStore, UnsafeStoreError } from './probe.js'
export { BucketTransport } from './transport.js'
export { LostWitnessError, type WitnessRunnerOptions } from './runner.js'
