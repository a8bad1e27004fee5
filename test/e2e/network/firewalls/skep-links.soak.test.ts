import { describeHosts } from './suite.js'

describeHosts(['wireguard-1280', 'wireguard-1420', 'mtu-1400', 'black-hole'])
