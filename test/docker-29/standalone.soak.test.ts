import { withDocker29 } from './suites.js'

await withDocker29('iptables', () => import('../e2e/standalone.test.js'))
