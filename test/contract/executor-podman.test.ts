import { needs } from '../lib/needs.js'
import { Podman } from '../lib/engines/podman.js'
import { containerSuite } from './container-suite.js'
import { engineBed, image, realBehaviours } from './engine-bed.js'
import { executorSuite } from './executor-suite.js'

executorSuite(
  'Podman',
  needs('podman'),
  async () => {
    const podman = await Podman.start()
    await podman.importBusybox(image)
    return engineBed(podman.socketPath, realBehaviours, () => podman.stop())
  },
  { logTimesInSeconds: true },
)

containerSuite('Podman', needs('podman'), () => Podman.start(), { createsBindSources: true })
