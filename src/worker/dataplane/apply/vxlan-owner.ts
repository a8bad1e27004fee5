import { systemFiles } from '../../../env/system-files.js'
import { wrongState, type SwarmError } from '../../../model/errors.js'
import type { NetworkEntry } from '../netlink/entries.js'
import type { Kernel } from './kernel.js'

/** Lists the namespaces that Skep has created, which it recognizes by their name prefix. */
export const listOurNamespaces = (): readonly string[] =>
  systemFiles.list('/run/netns').filter((name) => name.startsWith('sk-'))

/** The directory where dockerd keeps the namespaces of containers and of swarm mode's networks. */
const dockerDirectory = '/run/docker/netns'

/**
 * Frees a VXLAN ID by deleting the device that an earlier skepd left behind. The kernel allows each ID only once per
 * port, across all namespaces.
 * @param inUse the names of Skep's namespaces that must be kept.
 * @throws {SwarmError} FailedPrecondition when the device is still needed or belongs to another process.
 */
export async function freeVxlanId(
  kernel: Kernel,
  vxlanId: number,
  inUse: ReadonlySet<string>,
): Promise<void> {
  for (const name of listOurNamespaces()) {
    const device = await findDevice(kernel, name, vxlanId)
    if (device === undefined) continue
    if (inUse.has(name)) throw vxlanIdInUseError(vxlanId, `the network of namespace ${name}`)
    // Delete the device explicitly, because an open socket can keep the namespace alive after `ip netns del`.
    await kernel.deleteLink(name, device)
    await kernel.run('ip', ['netns', 'del', name])
    return
  }
  const onHost = await findDevice(kernel, undefined, vxlanId)
  if (onHost !== undefined) throw vxlanIdInUseError(vxlanId, `device ${onHost} of the host`)
  for (const name of systemFiles.list(dockerDirectory)) {
    const path = `${dockerDirectory}/${name}`
    const device = await findDevice(kernel, path, vxlanId)
    if (device !== undefined)
      throw vxlanIdInUseError(vxlanId, `device ${device} of Docker's swarm mode, in ${path}`)
  }
  throw vxlanIdInUseError(vxlanId, 'a device in another network namespace')
}

function vxlanIdInUseError(vxlanId: number, owner: string): SwarmError {
  return wrongState(
    `VXLAN id ${vxlanId} is in use by ${owner}: remove it, or create the network with another id`,
  )
}

async function findDevice(kernel: Kernel, namespace: string | undefined, vxlanId: number) {
  const links = await kernel.listLinks(namespace)
  const hasId = (entry: NetworkEntry) =>
    entry.kind === 'link' && entry.link.kind === 'vxlan' && entry.link.vxlanId === vxlanId
  return links.find(({ entries }) => entries.some(hasId))?.name
}
