import { join } from 'node:path'
import { errorText } from '../../model/errors.js'
import { DirectPrograms } from './apply/direct-programs.js'
import { lockHostNetwork } from './apply/lock.js'
import { probeHost } from './apply/probe.js'
import { BootFile } from './boot-file.js'
import { KernelDataPath, type KernelDataPathOptions } from './dataplane.js'
import { Tunnel } from './encryption/tunnel.js'
import type { DataPath } from './interface.js'
import { loadLibc } from './netlink/libc.js'
import { NoDataPath } from './no-data-path.js'

/**
 * Sets up container networking on this host. If the host cannot support it, returns a `NoDataPath` stub that reports
 * why.
 */
export async function openDataPath(options: KernelDataPathOptions, runFolder = '/run'): Promise<DataPath> {
  const { env, addr, stateDir } = options
  const programs = new DirectPrograms()
  const probed = await probeHost(programs, new BootFile(join(stateDir, 'trials.json')))
  if ('problem' in probed) return new NoDataPath(addr, probed.problem)
  const release = lockHostNetwork(runFolder)
  if (release === undefined) {
    return new NoDataPath(
      addr,
      'another skepd carries the networks of this host: end it, then restart this one',
    )
  }
  try {
    const tunnel = await Tunnel.open({ env, programs, kind: probed.facts.wireguard })
    const libc = await loadLibc().catch((error: unknown) => {
      env.log.warn({ error: errorText(error) }, 'dataplane: cannot load koffi; polling the kernel instead')
      return undefined
    })
    const dataplane = new KernelDataPath({ ...options, libc }, programs, probed.facts, tunnel, release)
    await dataplane.start()
    return dataplane
  } catch (error) {
    release()
    throw error
  }
}
