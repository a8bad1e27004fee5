import { testNames } from './dns.js'

testNames('docker-current')
testNames('podman')
