import { SimulatedEngine, SimWorld } from '../../src/worker/engine/index.js'
import { silentLog } from '../../src/env/log.js'
import { systemEnv } from '../../src/env/system.js'
import { serveEngine } from '../lib/engines/engine-server.js'
import { needs } from '../lib/needs.js'
import { dockerdBed, engineBed } from './engine-bed.js'
import { executorSuite, type Bed } from './executor-suite.js'
import { simBehaviours } from './sim-behaviours.js'

const simulatedApi = async (): Promise<Bed> => {
  const env = systemEnv(silentLog)
  const simulated = new SimulatedEngine(
    env,
    new SimWorld(env, { hostname: 'host1', cpus: 2, memoryBytes: 1e9 }),
  )
  const server = await serveEngine(simulated)
  // Skips `imageless`: it relies on a label, which the engine API's pull request does not carry.
  const { imageless: _imageless, ...behaviours } = simBehaviours
  return engineBed(server.socketPath, behaviours, async () => {
    await simulated.close()
    await server.stop()
  })
}

executorSuite('Docker’s API of the simulated engine', false, simulatedApi, {
  everyImageExists: true,
  cannotPause: true,
})

// `dockerd.soak.test.ts` has the older version.
executorSuite('dockerd 28.5', needs('engine'), () => dockerdBed('28.5'))
