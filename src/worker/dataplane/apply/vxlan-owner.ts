import { readdir } from 'node:fs/promises'
import { SwarmError } from '../../../model/errors.js'
import { enter } from './kernel.js'
import type { Programs } from './programs.js'

/** Lists the namespaces that Skep has created, which it recognizes by their name prefix. */
export async function ourNamespaces(): Promise<readonly string[]> {
  return (await filesIn(netnsFolder)).filter((name) => name.startsWith('sk-'))
}

const netnsFolder = '/run/netns'
/** The folder where dockerd keeps the namespaces of containers and of swarm mode's networks. */
const dockerFolder = '/run/docker/netns'

/**
 * Frees a VXLAN ID by deleting the device that an earlier skepd left behind. The kernel allows each ID only once per
 * port, across all namespaces.
 * @param inUse the names of Skep's namespaces that must be kept.
 * @throws {SwarmError} FailedPrecondition when the device is still needed or belongs to another program.
 */
export async function freeVxlanId(
  programs: Programs,
  vxlanId: number,
  inUse: ReadonlySet<string>,
): Promise<void> {
  for (const name of await ourNamespaces()) {
    const device = await findDevice(vxlanId, (args) => programs.run(...enter(name, 'ip', args)))
    if (device === undefined) continue
    if (inUse.has(name)) throw taken(vxlanId, `the network of namespace ${name}`)
    // Delete the device explicitly, because an open socket can keep the namespace alive after `ip netns del`.
    await programs.run(...enter(name, 'ip', ['link', 'del', device]))
    await programs.run('ip', ['netns', 'del', name])
    return
  }
  const onHost = await findDevice(vxlanId, (args) => programs.run('ip', args))
  if (onHost !== undefined) throw taken(vxlanId, `device ${onHost} of the host`)
  for (const name of await filesIn(dockerFolder)) {
    const path = `${dockerFolder}/${name}`
    const device = await findDevice(vxlanId, (args) =>
      programs.run('nsenter', [`--net=${path}`, 'ip', ...args]),
    )
    if (device !== undefined) throw taken(vxlanId, `device ${device} of Docker's swarm mode, in ${path}`)
  }
  throw taken(vxlanId, 'a device in another network namespace')
}

function taken(vxlanId: number, owner: string): SwarmError {
  return new SwarmError(
    'FailedPrecondition',
    `VXLAN id ${vxlanId} is in use by ${owner}: remove it, or create the network with another id`,
  )
}

async function findDevice(
  vxlanId: number,
  ip: (args: readonly string[]) => Promise<string>,
): Promise<string | undefined> {
  const output = await ip(['-d', '-o', 'link', 'show', 'type', 'vxlan'])
  const line = output.split('\n').find((line) => line.includes(` vxlan id ${vxlanId} `))
  return /^\d+: ([^:@]+)/.exec(line ?? '')?.[1]
}

async function filesIn(folder: string): Promise<readonly string[]> {
  try {
    return await readdir(folder)
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return []
    throw error
  }
}
