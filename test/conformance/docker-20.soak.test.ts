import { describe } from 'node:test'
import { needs } from '../lib/needs.js'
import { describeContainers } from './compare-containers.js'
import { compareWithRecordings } from './compare-recordings.js'
import { describeScenarios } from './compare-scenarios.js'
import { openSkepd } from './targets.js'

describeContainers('20.10')
describeScenarios('20.10')
describe('skepd on a real engine responds as dockerd did', { skip: needs('engine') }, () => {
  compareWithRecordings(() => openSkepd([], { version: '20.10' }))
})
