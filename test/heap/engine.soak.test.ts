import { test } from 'node:test'
import { Hosts } from '../lib/hosts.js'
import { needs } from '../lib/needs.js'
import { soak } from './soak.js'

test(
  'nothing grows while stacks come and go on real engines',
  { skip: needs('cli', 'engine', 'nftables') },
  async (t) => {
    const hosts = await Hosts.create([{ engine: 'docker' }, { engine: 'docker' }])
    t.after(() => hosts.stop())
    await hosts.startEngines()
    await soak(hosts.all, 'auto')
  },
)
