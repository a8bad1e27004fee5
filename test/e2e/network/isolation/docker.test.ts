import { describeIsolation } from './suite.js'

describeIsolation('isolation on the current Docker', { engine: 'docker' })
