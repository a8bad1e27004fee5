import { withDocker29 } from './suites.js'

await withDocker29('nftables', () => import('../../network/network.test.js'))
