import { describeApps } from './suite.js'

describeApps('applications on Skep, with three managers', 'short', {
  orchestrator: 'skep',
  engines: ['docker', 'docker', 'docker'],
  managers: 3,
})
