import { describeIsolation } from './suite.js'

describeIsolation('isolation between nodes that use IPv6', {
  engine: 'docker',
  ipv6: true,
  withControl: true,
})
