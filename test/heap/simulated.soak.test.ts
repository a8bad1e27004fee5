import { test } from 'node:test'
import { Hosts } from '../lib/hosts.js'
import { needs } from '../lib/needs.js'
import { soak } from './soak.js'

test(
  'nothing grows while stacks come and go on simulated engines',
  { skip: needs('cli', 'netns') },
  async (t) => {
    const hosts = await Hosts.create([{}, {}, {}])
    t.after(() => hosts.stop())
    await soak(hosts.all, 'simulated')
  },
)
