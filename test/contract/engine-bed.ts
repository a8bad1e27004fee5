import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { silentLog } from '../../src/env/log.js'
import { systemEnv } from '../../src/env/system.js'
import { DockerExecutor } from '../../src/worker/executor/index.js'
import type { DockerVersion } from '../lib/engines/docker-versions.js'
import { Dockerd } from '../lib/engines/dockerd.js'
import { openReadyEngine } from '../lib/engines/open-engine.js'
import type { Bed, Behaviours } from './executor-suite.js'
import { removeDirectory } from '../lib/hosts/remove-directory.js'

export const image = 'busybox:latest'
const script = (text: string) => ({ Image: image, Command: ['sh', '-c', text] })
const ms = 1e6
const check = (test: string) => ({
  Test: ['CMD-SHELL', test],
  Interval: 100 * ms,
  Timeout: 2000 * ms,
  Retries: 1,
})

/** The contract's container behaviours as shell scripts, for real engines. */
export const realBehaviours: Behaviours = {
  polite: script('trap "exit 0" TERM; while :; do sleep 0.1; done'),
  // PID 1 ignores SIGTERM unless it installs a handler.
  stubborn: { Image: image, Command: ['sleep', '1000'] },
  unstartable: { Image: image, Command: ['/no/such/program'] },
  healthy: {
    ...script('sleep 1; touch /ok; exec sleep 1000'),
    Healthcheck: { ...check('test -e /ok'), Retries: 100 },
    StopSignal: 'SIGKILL',
  },
  unhealthy: { ...script('exec sleep 1000'), Healthcheck: check('false'), StopGracePeriod: 1000 * ms },
  // The check counts its runs, so that a slow engine cannot miss the unhealthy phase.
  lateHealthy: {
    ...script('exec sleep 1000'),
    Healthcheck: check('echo >>/runs; test $(wc -l </runs) -gt 8'),
    StopSignal: 'SIGKILL',
  },
  talking: script('trap "exit 0" TERM; while :; do echo line; sleep 0.05; done'),
  imageless: { Image: '127.0.0.1:1/nosuch:latest' },
}

/** Creates the suite's test bed for the engine at a socket. */
export async function engineBed(
  socketPath: string,
  behaviours: Behaviours,
  close: () => Promise<void>,
): Promise<Bed> {
  const env = systemEnv(silentLog)
  const engine = await openReadyEngine(env, socketPath)
  const dataRoot = mkdtempSync(join(tmpdir(), 'skep-executor-'))
  return {
    engine,
    image,
    behaviours,
    newExecutor: () =>
      new DockerExecutor(env, engine, { hostname: 'host1', labels: [], genericResources: [], dataRoot }),
    async close() {
      await engine.close()
      await close()
      removeDirectory(dataRoot)
    },
  }
}

/** Returns a bed on a real dockerd of its own. */
export async function dockerdBed(version: DockerVersion): Promise<Bed> {
  const dockerd = await Dockerd.start({ version })
  await dockerd.importBusybox(image)
  return engineBed(dockerd.socketPath, realBehaviours, () => dockerd.stop())
}
