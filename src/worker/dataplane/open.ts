import { join } from 'node:path'
import { hostKernel } from './apply/host-kernel.js'
import { lockHostNetwork } from './apply/lock.js'
import { probeHost } from './apply/probe.js'
import { BootFile } from './boot-file.js'
import { KernelDataPath, type KernelDataPathOptions } from './dataplane.js'
import { Tunnel } from './encryption/tunnel.js'
import type { DataPath } from './interface.js'
import { NoDataPath } from './no-data-path.js'

/**
 * Sets up container networking on this host. If the host cannot support it, returns a `NoDataPath` stub that reports
 * why.
 */
export async function openDataPath(options: KernelDataPathOptions, runFolder = '/run'): Promise<DataPath> {
  const { env, addr, stateDir } = options
  const probed = await probeHost(hostKernel, new BootFile(join(stateDir, 'trials.json')))
  if ('problem' in probed) return new NoDataPath(addr, probed.problem)
  const release = lockHostNetwork(runFolder)
  if (release === undefined) {
    return new NoDataPath(
      addr,
      'another skepd carries the networks of this host: end it, then restart this one',
    )
  }
  try {
    const tunnel = await Tunnel.open({ env, kernel: hostKernel, kind: probed.facts.wireguard })
    const dataplane = new KernelDataPath(options, hostKernel, probed.facts, tunnel, release)
    await dataplane.start()
    return dataplane
  } catch (error) {
    release()
    throw error
  }
}
