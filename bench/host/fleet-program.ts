// `node fleet-program.js COUNT MANAGER TOKEN` joins simulated workers that real nodes treat as real peers.
import { Fleet } from '../../src/cli/sim/fleet.js'
import { silentLog } from '../../src/env/log.js'
import { systemEnv } from '../../src/env/system.js'
import { withSystemIo } from '../../src/env/system-io.js'

const [count, host = '', token = ''] = process.argv.slice(2)
const env = withSystemIo(systemEnv(silentLog))
const fleet = new Fleet(env, {
  names: Array.from({ length: Number(count) }, (_, index) => String(index)),
  shape: {
    cpus: 1,
    memoryBytes: 1e9,
    labels: [],
    dataPathAddrOf: (name) => `10.202.${Math.floor(Number(name) / 250)}.${(Number(name) % 250) + 1}`,
  },
  manager: { host, port: 2377 },
  token,
  randomInt: (bound) => env.randomInt(bound),
})
await fleet.join(new AbortController().signal, () => undefined)
console.log('joined')
