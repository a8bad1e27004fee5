import { createHash } from 'node:crypto'
import { SwarmError } from '../../../model/errors.js'
import { parseIp } from '../../../model/ip.js'
import { ProgramError, type Programs } from '../apply/programs.js'

/** The two ends of a container's interface. */
export interface VethPair {
  /** The name of the end that moves into the container. */
  readonly inner: string
  /** The name of the end that stays outside the container, in the network's namespace. */
  readonly outer: string
}

/**
 * Derives the device names from the endpoint's ID, so that a repeated call finds the same devices. The kernel allows 15
 * characters. Firewall rules recognize gateway endpoints by the prefix `skg`.
 */
export function vethNames(endpointId: string, isGatewayEndpoint: boolean): VethPair {
  const hash = createHash('sha256').update(endpointId).digest('hex').slice(0, 12)
  return { inner: `skc${hash}`, outer: `${isGatewayEndpoint ? 'skg' : 'sko'}${hash}` }
}

/** Returns the MAC address that Docker derives from an IPv4 address. */
export function macOf(address: string): string {
  if (parseIp(address)?.family !== 4) {
    throw new SwarmError('InvalidArgument', `${address} is not an IPv4 address`)
  }
  const bytes = address.split('.').map((byte) => Number(byte).toString(16).padStart(2, '0'))
  return ['02', '42', ...bytes].join(':')
}

export interface VethSpec {
  readonly pair: VethPair
  /** Undefined means the host's namespace. */
  readonly innerNamespace?: string
  readonly outerNamespace: string
  readonly mtu: number
}

/** Creates a veth pair and brings its outer end up. Replaces a pair that an interrupted call left behind. */
export async function createVeth(programs: Programs, spec: VethSpec): Promise<void> {
  const { pair, outerNamespace, innerNamespace, mtu } = spec
  const end = (name: string, namespace: string | undefined) => [
    'name',
    name,
    'mtu',
    String(mtu),
    ...(namespace === undefined ? [] : ['netns', namespace]),
  ]
  const outer = end(pair.outer, outerNamespace)
  const inner = end(pair.inner, innerNamespace)
  const add = () => programs.run('ip', ['link', 'add', ...outer, 'up', 'type', 'veth', 'peer', ...inner])
  try {
    await add()
  } catch (error) {
    if (!(error instanceof ProgramError && error.stderr.includes('exists'))) throw error
    await removeVeth(programs, pair.outer, outerNamespace)
    await add()
  }
}

/** Deletes a veth pair by its outer end. Does nothing if the pair or its namespace no longer exists. */
export async function removeVeth(programs: Programs, outer: string, outerNamespace: string): Promise<void> {
  try {
    await programs.run('ip', ['-n', outerNamespace, 'link', 'delete', 'dev', outer])
  } catch (error) {
    if (!isGone(error)) throw error
  }
}

/** Recognizes `Cannot find device "x"` and `Cannot open network namespace "x": No such file or directory`. */
const isGone = (error: unknown): boolean =>
  error instanceof ProgramError && /Cannot find device|No such file or directory/i.test(error.stderr)
