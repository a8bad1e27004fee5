import { describeApps } from '../../apps/suite.js'
import { withDocker29 } from './suites.js'

await withDocker29('iptables', () =>
  describeApps('applications on Docker 29', 'short', {
    orchestrator: 'skep',
    engines: ['docker', 'docker', 'docker'],
    managers: 1,
  }),
)
