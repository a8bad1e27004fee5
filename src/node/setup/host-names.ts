import { inTime } from '../../env/deadline.js'
import type { IoEnv } from '../../env/io.js'
import { formatHostPort, nameIn, resolveAddresses, type HostNames } from '../cluster-port/addresses.js'
import type { NodeAddresses } from './recovery.js'

const lookupTimeoutMs = 3000

/**
 * Resolves the listen, advertise and data path addresses that the user gave. Besides IP addresses, these can be
 * interface names. The advertise address can also be a DNS name, and all but the listen address can be empty.
 * @throws {SwarmError} InvalidArgument, with the same message as Docker.
 */
export async function nodeAddresses(
  env: IoEnv,
  requested: Pick<NodeAddresses, 'listenAddr' | 'advertiseAddr' | 'dataPathAddr'>,
  defaultAdvertiseAddr: string | undefined,
): Promise<NodeAddresses> {
  const names = await lookUpNames(env, [requested.advertiseAddr, defaultAdvertiseAddr ?? ''])
  const resolved = resolveAddresses({ ...requested, defaultAdvertiseAddr }, env.network.interfaces(), names)
  return {
    advertiseFrom: requested.advertiseAddr,
    listenAddr: formatHostPort(resolved.listen),
    advertiseAddr: formatHostPort(resolved.advertise),
    dataPathAddr: resolved.dataPath,
    localAddr: resolved.local,
  }
}

/** Resolves each DNS name in the `host:port` strings to one IP address. Omits names that do not resolve. */
export async function lookUpNames(env: IoEnv, texts: readonly string[]): Promise<HostNames> {
  const interfaces = env.network.interfaces()
  const names = new Set(texts.flatMap((text) => nameIn(text, interfaces) ?? []))
  const found = await Promise.all([...names].map(async (name) => [name, await lookUp(env, name)] as const))
  return new Map(found.flatMap(([name, address]) => (address === undefined ? [] : [[name, address]])))
}

function lookUp(env: IoEnv, name: string): Promise<string | undefined> {
  return inTime(env, lookupTimeoutMs, env.network.lookUp(name)).catch((error: unknown) => {
    env.log.debug({ err: error, name }, 'DNS does not resolve this name')
    return undefined
  })
}
