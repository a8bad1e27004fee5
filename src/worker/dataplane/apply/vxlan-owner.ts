import { readdir } from 'node:fs/promises'
import { SwarmError } from '../../../model/errors.js'
import { enter, isOurHostDevice } from './kernel.js'
import type { Programs } from './programs.js'

/** Namespaces of networks, by the names that `namespaceOf` gives. */
export async function ourNamespaces(): Promise<readonly string[]> {
  return (await filesIn(netnsFolder)).filter((name) => name.startsWith('sk-'))
}

const netnsFolder = '/run/netns'
/** Where dockerd keeps those of containers and of swarm mode's networks. */
const dockerFolder = '/run/docker/netns'

/**
 * Makes a VXLAN id free: the kernel allows each one once per port in all namespaces together. Removes what an earlier
 * skepd left.
 * @param inUse names of our namespaces that must stay.
 * @throws {SwarmError} when the device is somebody else's.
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
    // First the device: a socket may keep the namespace alive.
    await programs.run(...enter(name, 'ip', ['link', 'del', device]))
    await programs.run('ip', ['netns', 'del', name])
    return
  }
  const onHost = await findDevice(vxlanId, (args) => programs.run('ip', args))
  if (onHost !== undefined) {
    if (!isOurHostDevice(onHost)) throw taken(vxlanId, `device ${onHost} of the host`)
    await programs.run('ip', ['link', 'del', onHost])
    return
  }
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
