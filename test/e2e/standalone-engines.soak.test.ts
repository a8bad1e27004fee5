import { describeStandalone } from './standalone.js'

describeStandalone({ orchestrator: 'skep', engine: 'podman', role: 'worker' })
describeStandalone({ orchestrator: 'skep', engine: 'docker', role: 'manager' })
