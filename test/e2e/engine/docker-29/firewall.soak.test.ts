import { withDocker29 } from './suites.js'

await withDocker29('nftables', () => import('../../network/firewalls/compose.test.js'))
