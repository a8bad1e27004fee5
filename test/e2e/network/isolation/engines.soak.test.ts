import { describeIsolation } from './suite.js'

describeIsolation("isolation on Debian's Docker", { engine: 'docker' })
describeIsolation('isolation on Podman', { engine: 'podman' })
