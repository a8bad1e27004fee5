import { describeApps } from './suite.js'

describeApps('all applications on Skep, with three different engines', 'long', {
  orchestrator: 'skep',
  engines: ['docker', 'docker-current', 'podman'],
  managers: 1,
})
