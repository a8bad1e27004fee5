import { describeIsolation } from './suite.js'

describeIsolation('isolation on the current Docker', { engine: 'docker-current' })
describeIsolation("isolation on Debian's Docker", { engine: 'docker' })
describeIsolation('isolation on Podman', { engine: 'podman' })
describeIsolation('isolation between nodes that use IPv6', { engine: 'docker-current', ipv6: true })
