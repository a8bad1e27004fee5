import { describeApps } from './suite.js'

describeApps("applications on Docker's own swarm", 'long', {
  orchestrator: 'docker',
  engines: ['docker-current', 'docker-current', 'docker-current'],
  managers: 1,
})
