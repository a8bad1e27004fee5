import { testNames } from './dns.js'

testNames('docker-20')
testNames('docker', 'docker')
