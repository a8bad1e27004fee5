import { states, testStates } from './service-states.js'

testStates(states)
