import { test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { membership } from './membership.js'

test(
  'five nodes in separate networks detect their own addresses',
  { skip: needs('cli', 'netns') },
  async (t) => {
    const hosts = await Hosts.create([{}, {}, {}, {}, {}])
    t.after(() => hosts.stop())
    const cluster = await TestCluster.start(hosts.all, [], { detectAddresses: true })
    t.after(() => cluster.stop())
    await membership(t, cluster)
  },
)
