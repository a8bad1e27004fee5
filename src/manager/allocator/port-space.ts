import { getOrInsert } from '../../env/maps.js'
import { formatPublishedPort } from '../../model/networks/host-ports.js'
import type { PortConfig } from '../../model/spec/index.js'
import { NumberSpace } from './number-space.js'

const firstDynamicPort = 30000
const lastDynamicPort = 32767

/** Result of a port allocation: the ports with their numbers, or the reason for a failure. */
export type PortsOutcome =
  | { readonly ports: readonly PortConfig[] }
  | { readonly takenBy: string; readonly port: number }
  | 'none left'

/**
 * Allocates the cluster's ingress ports, separately for TCP, UDP and SCTP. Host-mode ports pass through unchanged,
 * because each node allocates its own.
 * Behaviour: moby/swarmkit manager/allocator/portallocator.go.
 */
export class PortSpace {
  readonly #spaces = new Map<string, NumberSpace>()
  readonly #owners = new Map<string, string>()
  readonly #portsByService = new Map<string, readonly PortConfig[]>()

  /** Marks a service's previously assigned ingress ports as taken, for example after a restart. */
  restore(serviceId: string, ports: readonly PortConfig[]): void {
    this.#record(
      serviceId,
      ports.filter((port) => this.#take(port)),
    )
  }

  /**
   * Assigns a number to each ingress port of a service: the requested one, else its `current` one, else the next free
   * one. Frees ports that the service no longer needs. On failure, nothing changes.
   */
  assign(serviceId: string, requested: readonly PortConfig[], current: readonly PortConfig[]): PortsOutcome {
    for (const port of requested) {
      const owner = this.getOwner(port)
      if (port.PublishedPort && owner !== undefined && owner !== serviceId)
        return { takenBy: owner, port: port.PublishedPort }
    }
    const kept = requested.length === current.length ? current : []
    const had = this.#portsByService.get(serviceId) ?? []
    this.free(serviceId)
    // Reserve the explicitly requested numbers first, then those that the service had before, and only then pick new
    // numbers. Otherwise a new number could take one that another of these ports needs.
    for (const port of requested) this.#take(port)
    const ports = requested
      .map((port) => (lacksNumber(port) ? this.#withFormerNumber(port, kept) : port))
      .map((port) => (lacksNumber(port) ? { ...port, PublishedPort: this.#space(port).next() ?? 0 } : port))
    this.#record(
      serviceId,
      ports.filter(isIngress).filter((port) => !lacksNumber(port)),
    )
    if (!ports.some(lacksNumber)) return { ports }
    this.free(serviceId)
    this.restore(serviceId, had)
    return 'none left'
  }

  /** Returns the ID of the service that holds this ingress port, if any. */
  getOwner(port: PortConfig): string | undefined {
    return isIngress(port) ? this.#owners.get(formatPublishedPort(port)) : undefined
  }

  free(serviceId: string): void {
    for (const port of this.#portsByService.get(serviceId) ?? []) {
      this.#space(port).free(port.PublishedPort ?? 0)
      this.#owners.delete(formatPublishedPort(port))
    }
    this.#portsByService.delete(serviceId)
  }

  #withFormerNumber(port: PortConfig, current: readonly PortConfig[]): PortConfig {
    const former = current.find((candidate) => isSamePort(candidate, port))
    return former?.PublishedPort && this.#take(former)
      ? { ...port, PublishedPort: former.PublishedPort }
      : port
  }

  /** @returns whether this is an ingress port whose number was free. */
  #take(port: PortConfig): boolean {
    const { PublishedPort: number = 0 } = port
    return isIngress(port) && number !== 0 && this.#space(port).take(number)
  }

  #record(serviceId: string, taken: readonly PortConfig[]): void {
    for (const port of taken) this.#owners.set(formatPublishedPort(port), serviceId)
    if (taken.length > 0) this.#portsByService.set(serviceId, taken)
  }

  #space(port: PortConfig): NumberSpace {
    return getOrInsert(
      this.#spaces,
      getProtocol(port),
      () => new NumberSpace(firstDynamicPort, lastDynamicPort),
    )
  }
}

/** Whether the port is published in ingress mode, which is the default. */
export function isIngress({ PublishMode }: PortConfig): boolean {
  return PublishMode !== 'host'
}

const lacksNumber = (port: PortConfig) => isIngress(port) && !port.PublishedPort

function getProtocol({ Protocol }: PortConfig): string {
  return Protocol || 'tcp'
}

function isSamePort(a: PortConfig, b: PortConfig): boolean {
  return (
    isIngress(a) &&
    (a.Name ?? '') === (b.Name ?? '') &&
    getProtocol(a) === getProtocol(b) &&
    a.TargetPort === b.TargetPort
  )
}
