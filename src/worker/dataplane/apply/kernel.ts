import { resolve } from 'node:path'
import { SystemCallError } from '../../../env/libc.js'
import { errorText } from '../../../model/errors.js'
import type { ConntrackEntry } from '../netlink/conntrack.js'
import type { NetworkEntry, Link, KernelOperation } from '../netlink/entries.js'
import type { EntryEvent, LinkEvent } from '../netlink/route-events.js'
import { hostMac } from '../plan/uplink.js'
import { indexEntries, type Entries } from './entries.js'
import type { CommandRunner } from './command-runner.js'
import type { Tickle } from './tickle.js'

/**
 * Reads and changes network namespaces. It is also a `CommandRunner`, because firewalls, WireGuard and `/run/netns` are
 * managed with external commands. Each `namespace` is a name in `/run/netns`, a path, or undefined for the host's.
 * Methods throw {@link KernelError}.
 */
export interface Kernel extends CommandRunner {
  /**
   * Lists the namespace's state, with the sysctls that have these keys. On the host, it may omit routes that are not
   * Skep's.
   */
  list(namespace: string | undefined, sysctls?: readonly string[]): Promise<Listing>
  /** Like `list`, with only the links. That takes one request instead of six. */
  listLinks(namespace: string | undefined): Promise<Listing['links']>
  /** Like `list`, with only the links and the routes. */
  listRoutes(namespace: string): Promise<Pick<Listing, 'links' | 'entries'>>
  /**
   * Runs all operations, even if some fail. They run in order, except that sysctls come last.
   * @returns the error of each failed operation.
   */
  change(
    namespace: string | undefined,
    operations: readonly KernelOperation[],
  ): Promise<ReadonlyMap<KernelOperation, KernelError>>
  addLink(namespace: string | undefined, link: Link): Promise<void>
  /**
   * Resolves as soon as the link is gone, without waiting the 20 ms or more that the kernel needs to free it. Does
   * nothing if the link or its namespace does not exist.
   */
  deleteLink(namespace: string | undefined, name: string): Promise<void>
  /** Lists the conntrack entries that match. */
  connections(
    namespace: string | undefined,
    matches: (connection: ConntrackEntry) => boolean,
  ): Promise<readonly ConntrackEntry[]>
  /** Deletes conntrack entries, unless they are gone already. */
  deleteConnections(namespace: string | undefined, connections: readonly ConntrackEntry[]): Promise<void>
  /**
   * Sends TCP packets that provoke an ACK (see `Tickle`), each only once. A packet may get lost, for example because
   * its receiver is gone too.
   */
  tickle(namespace: string, tickles: readonly Tickle[]): Promise<void>
}

export type ConnectionTable = Pick<Kernel, 'connections' | 'deleteConnections'>

export interface Listing {
  readonly links: readonly LinkEvent[]
  readonly entries: readonly EntryEvent[]
  readonly sysctls: readonly NetworkEntry[]
}

export class KernelError extends Error {
  override readonly name = 'KernelError'
  /** The name of the `errno` value, such as `EEXIST`. */
  readonly code: unknown

  /** @param action the words that follow "cannot" in the message. */
  constructor(action: string, cause: unknown) {
    super(`cannot ${action}: ${cause instanceof SystemCallError ? cause.reason : errorText(cause)}`)
    this.code = cause instanceof Error && 'code' in cause ? cause.code : undefined
  }
}

/** Runs all operations, and then throws the first error. */
export async function changeAll(
  kernel: Kernel,
  namespace: string | undefined,
  operations: readonly KernelOperation[],
): Promise<void> {
  const [error] = (await kernel.change(namespace, operations)).values()
  if (error !== undefined) throw error
}

/** The current state of a network namespace, as read from the kernel. */
export interface KernelState {
  readonly entries: Entries
  /** The names of Skep's devices, including those of containers. */
  readonly devices: ReadonlySet<string>
}

export const isTunnelDevice = (name: string): boolean => /^skwg\d*$/.test(name)

/** Whether a device in the host's namespace belongs to Skep. In Skep's own namespaces, all devices do. */
export const isOurHostDevice = ({ name, mac }: { readonly name: string; readonly mac: string }): boolean =>
  isTunnelDevice(name) || mac === hostMac

/**
 * Reads the part of a namespace's state that Skep manages.
 * @param name undefined for the host's namespace, where only Skep's entries count.
 * @param keys the sysctls to read.
 */
export async function readKernel(
  kernel: Kernel,
  name: string | undefined,
  keys: readonly string[],
): Promise<KernelState> {
  const { links, entries, sysctls } = await kernel.list(name, keys)
  const ourLinks = links.filter((link) => name !== undefined || isOurHostDevice(link))
  const devices = new Set(ourLinks.map((link) => link.name))
  const isOurs = ({ entry, origin, isSpecial }: EntryEvent) => {
    if (entry.kind === 'rule') return origin === 'own'
    if (entry.kind !== 'route') return entry.device !== 'lo' && devices.has(entry.device)
    return isSpecial !== true && (origin === 'own' || (origin === 'foreign' && name !== undefined))
  }
  const present = entries.filter((event) => !event.isDeleted && isOurs(event)).map(({ entry }) => entry)
  return {
    devices,
    entries: indexEntries([...ourLinks.flatMap((link) => link.entries), ...sysctls, ...present]),
  }
}

export const namespacePath = (name: string): string => resolve('/run/netns', name)

export const sysctlPath = (key: string): string => `/proc/sys/${key.replaceAll('.', '/')}`

/** Returns the executable and arguments that run a command in a namespace. */
export function wrapInNamespace(
  name: string | undefined,
  command: string,
  args: readonly string[],
): [string, string[]] {
  return name === undefined
    ? [command, [...args]]
    : ['nsenter', [`--net=${namespacePath(name)}`, command, ...args]]
}
