import { withDocker29 } from './suites.js'

// Docker 29 has no isolation chain that Skep could jump to, so its own rules must keep tasks out of its bridges.
await withDocker29('iptables', () => import('../../network/isolation/docker.test.js'))
