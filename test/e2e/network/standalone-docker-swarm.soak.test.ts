import { describeStandalone } from './standalone.js'

describeStandalone({ orchestrator: 'docker', engine: 'docker', role: 'worker' })
