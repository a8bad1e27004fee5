import { describeApps } from './suite.js'

describeApps("applications on Docker's own swarm", 'long', {
  orchestrator: 'docker',
  engines: ['docker', 'docker', 'docker'],
  managers: 1,
})
