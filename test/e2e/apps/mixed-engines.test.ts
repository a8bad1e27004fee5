import { describeApps } from './suite.js'

describeApps('applications on Skep, with three different engines', 'short', {
  orchestrator: 'skep',
  engines: ['docker', 'docker-current', 'podman'],
  managers: 1,
})
