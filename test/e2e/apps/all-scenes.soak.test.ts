import { describeApps } from './suite.js'

describeApps('all applications on Skep, with three different engines', 'long', {
  orchestrator: 'skep',
  engines: ['docker-20', 'docker', 'podman'],
  managers: 1,
})
