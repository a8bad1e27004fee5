import { describeDocker29 } from './suites.js'

await describeDocker29('iptables')
