import { describeHosts } from './suite.js'

describeHosts(['ufw', 'firewalld', 'nftables', 'iptables-legacy'])
