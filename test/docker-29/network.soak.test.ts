import { withDocker29 } from './suites.js'

await withDocker29('nftables', () => import('../e2e/network.test.js'))
