import { describeIsolation } from './suite.js'

describeIsolation('isolation on Docker 20.10', { engine: 'docker-20' })
describeIsolation('isolation on Podman', { engine: 'podman' })
