import { createServer, type AddressInfo } from 'node:net'
import { Dockerd, type DockerdOptions } from '../lib/engines/dockerd.js'
import { Skepd } from '../lib/cluster/skepd.js'
import type { Target } from './runner.js'

/** A real engine that a script can be run against. */
export interface OpenTarget extends Target {
  stop(): Promise<void>
}

/** Starts a private dockerd that has busybox. The script initialises its swarm. */
export async function openDockerd(options: DockerdOptions = {}): Promise<OpenTarget> {
  const dockerd = await Dockerd.start(options)
  try {
    await dockerd.importBusybox()
  } catch (error) {
    await dockerd.stop()
    throw error
  }
  return {
    listenAddr: '127.0.0.1:2377',
    directories: new Map([[dockerd.dir, 'engine directory']]),
    request: (...call) => dockerd.request(...call),
    stop: () => dockerd.stop(),
  }
}

/** Starts a skepd on a private dockerd, in that dockerd's namespaces, so that the same ports are free as for dockerd. */
export async function openSkepd(
  args: readonly string[] = [],
  engine: DockerdOptions = {},
): Promise<OpenTarget> {
  const dockerd = await Dockerd.start(engine)
  try {
    await dockerd.importBusybox()
    const wrap = (command: string, ...line: string[]) => dockerd.inside(command, ...line)
    const skepd = await Skepd.start({ engine: dockerd.host, args, wrap })
    return {
      listenAddr: '127.0.0.1:2377',
      directories: new Map([
        [skepd.dir, 'skepd directory'],
        [dockerd.dir, 'engine directory'],
      ]),
      request: (...call) => skepd.request(...call),
      stop: async () => {
        await skepd.stop()
        await dockerd.stop()
      },
    }
  } catch (error) {
    await dockerd.stop()
    throw error
  }
}

/** A skepd on the simulated engine. */
export async function openSimulated(): Promise<OpenTarget> {
  const skepd = await Skepd.start()
  return {
    listenAddr: `127.0.0.1:${await freePort()}`,
    directories: new Map([[skepd.dir, 'skepd directory']]),
    request: (...call) => skepd.request(...call),
    stop: async () => {
      await skepd.stop()
    },
  }
}

/** Returns a free port on the loopback interface. */
async function freePort(): Promise<number> {
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  await new Promise((resolve) => server.close(resolve))
  return port
}
