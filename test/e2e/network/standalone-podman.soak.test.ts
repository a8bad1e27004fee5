import { describeStandalone } from './standalone.js'

describeStandalone({ orchestrator: 'skep', engine: 'podman', role: 'worker' })
