import { describeStandalone } from './standalone.js'

describeStandalone({ orchestrator: 'skep', engine: 'docker-20', role: 'manager' })
