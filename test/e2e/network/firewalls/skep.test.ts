import { describeHosts } from './suite.js'

describeHosts(['ufw-docker'])
