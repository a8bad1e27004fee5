import { describeApps } from './suite.js'

describeApps('applications on Skep, with three managers', 'short', {
  orchestrator: 'skep',
  engines: ['docker-current', 'docker-current', 'docker-current'],
  managers: 3,
})
