import { KernelError, type Kernel, type Listing } from '../../../../src/worker/dataplane/apply/kernel.js'
import type { ConntrackEntry, Tuple } from '../../../../src/worker/dataplane/netlink/conntrack.js'
import {
  formatOperation,
  sysctlEntry,
  describeEntry,
  type Link,
  type KernelOperation,
} from '../../../../src/worker/dataplane/netlink/entries.js'
import type { EntryEvent, LinkEvent } from '../../../../src/worker/dataplane/netlink/route-events.js'
import { ScriptedPrograms } from './scripted-programs.js'

/**
 * Records each operation like a command, such as `sk-a: set address 10.0.0.1/32 dev gw0`. An operation fails if its
 * output is an error. No operation changes what `list` returns.
 */
export class ScriptedKernel extends ScriptedPrograms implements Kernel {
  links: readonly LinkEvent[] = []
  entries: readonly EntryEvent[] = []
  tracked: readonly ConntrackEntry[] = []
  readonly sysctls: Record<string, string> = {}

  async list(namespace: string | undefined, keys: readonly string[] = []): Promise<Listing> {
    await this.#record(namespace, 'list')
    const sysctls = Object.entries(this.sysctls).filter(([key]) => keys.includes(key))
    return { links: this.links, entries: this.entries, sysctls: sysctls.map((pair) => sysctlEntry(...pair)) }
  }

  async listLinks(namespace: string | undefined) {
    await this.#record(namespace, 'list links')
    return this.links
  }

  async listRoutes(namespace: string) {
    await this.#record(namespace, 'list routes')
    return { links: this.links, entries: this.entries }
  }

  async change(namespace: string | undefined, operations: readonly KernelOperation[]) {
    const failures = new Map<KernelOperation, KernelError>()
    for (const operation of operations)
      await this.#record(namespace, formatOperation(operation)).catch((error: KernelError) =>
        failures.set(operation, error),
      )
    return failures
  }

  addLink(namespace: string | undefined, link: Link): Promise<void> {
    const { mtu, peer } = link.kind === 'veth' ? link : {}
    const pair = peer === undefined ? '' : ` mtu ${mtu} peer ${Object.values(peer).join(' ')}`
    return this.#record(namespace, `add ${describeEntry({ kind: 'link', device: link.name, link })}${pair}`)
  }

  deleteLink(namespace: string | undefined, name: string): Promise<void> {
    return this.#record(namespace, `delete link ${name}`)
  }

  async connections(namespace: string | undefined, matches: (one: ConntrackEntry) => boolean) {
    await this.#record(namespace, 'connections')
    return this.tracked.filter(matches)
  }

  async deleteConnections(
    namespace: string | undefined,
    connections: readonly ConntrackEntry[],
  ): Promise<void> {
    for (const { protocol, state, reply } of connections)
      await this.#record(namespace, `forget ${state ?? protocol} ${reply.from.address}:${reply.from.port}`)
  }

  async tickle(namespace: string, tickles: readonly Tuple[]): Promise<void> {
    for (const { to } of tickles) await this.#record(namespace, `tickle ${to.address}`)
  }

  async #record(namespace: string | undefined, action: string): Promise<void> {
    await this.run(`${namespace ?? 'host'}:`, [action]).catch((error: unknown) => {
      throw new KernelError(action, error)
    })
  }
}

export const clientAddress = '192.0.2.9'

/** Returns a connection to `dialled` that has reached `server`. @param kind UDP, or a state of TCP. */
export function aConnection(
  kind: 'udp' | ConntrackEntry['state'],
  server: string,
  dialled = '192.0.2.1',
  port = 80,
): ConntrackEntry {
  const client = { address: clientAddress, port: 5001 }
  return {
    ...(kind === 'udp' ? { protocol: kind, state: undefined } : { protocol: 'tcp', state: kind }),
    original: { from: client, to: { address: dialled, port } },
    reply: { from: { address: server, port }, to: client },
    mark: 0,
    hasZone: false,
    payload: Buffer.alloc(0),
  }
}

/** Returns a device as the kernel lists it. @param link its settings, if plans create this kind of link. */
export const aDevice = (name: string, mac = '', link?: Link): LinkEvent => ({
  kind: 'link',
  index: 5,
  name,
  mac,
  isDeleted: false,
  isUp: true,
  isRunning: true,
  mtu: 1500,
  entries: link
    ? [
        { kind: 'link', device: name, link },
        { kind: 'MTU', device: name, mtu: 1500 },
      ]
    : [],
})

export const aBridge = (name: string): LinkEvent => aDevice(name, '', { kind: 'bridge', name })

export const alreadyExists = Object.assign(new Error('file already exists'), { code: 'EEXIST' })
