import { testNames } from './dns.js'

testNames('docker')
testNames('docker-current', 'docker')
