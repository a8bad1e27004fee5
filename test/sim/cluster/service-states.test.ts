import { testStates } from './service-states.js'

testStates(['running', 'stopped'])
