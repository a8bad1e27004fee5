import { describeHosts } from './suite.js'

describeHosts(['plain', 'docker-user', 'ipv6-off', 'no-ipv6-route'])
