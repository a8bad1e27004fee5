import { isSoak } from '../sim/seeds.js'
import { describeApps } from './suite.js'

describeApps('applications on Skep, with three different engines', isSoak ? 'long' : 'short', {
  orchestrator: 'skep',
  engines: ['docker', 'docker-current', 'podman'],
  managers: 1,
})
