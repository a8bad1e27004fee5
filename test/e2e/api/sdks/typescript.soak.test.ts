import { testClient } from './test-client.js'

testClient('typescript')
