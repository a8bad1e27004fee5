import { join } from 'node:path'
import type { Env } from '../../../env/env.js'
import { systemFiles } from '../../../env/system-files.js'
import type { Kernel } from '../apply/kernel.js'
import { BootFile } from '../boot-file.js'
import type { Gateway } from '../gateway.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { areSameForHost } from '../plan/host.js'
import { collide, haveMoved, toClaim, type PublishedPort, type ReservedPorts } from '../plan/published.js'
import { PortBinder, ReservedRecordSchema } from './binder.js'
import { hostListeners } from './host-listeners.js'
import { Ipv6Proxy } from './ipv6-proxy.js'
import { KeptPorts } from './kept-ports.js'

/** Published ports, and the host's addresses on which they are reserved. */
export interface Reservation {
  readonly gateway: Gateway | undefined
  readonly ports: readonly PublishedPort[]
  readonly reserved: Promise<ReservedPorts>
}

/** Decides when this node's published ports must be reserved again. */
export class PortReservations {
  readonly binder: PortBinder
  readonly #proxy: Ipv6Proxy
  /** The last complete reservation. Undefined if the host's addresses or the IPv6 proxy may have changed since. */
  #last: Reservation | undefined

  constructor(env: Env, kernel: Kernel, stateDir: string) {
    this.#proxy = new Ipv6Proxy(env, stateDir)
    this.binder = new PortBinder({
      env,
      proxy: this.#proxy,
      file: new BootFile(env, join(stateDir, 'ports.json'), ReservedRecordSchema),
      kept: new KeptPorts({
        env,
        listeners: () => hostListeners(kernel),
        files: systemFiles,
        path: join(stateDir, 'kept-ports.json'),
      }),
    })
  }

  /** Returns the last reservation if the ports and the gateway are unchanged, so that its rules are reused too. */
  reserve(gateway: Gateway | undefined, ports: readonly PublishedPort[], isComplete: boolean): Reservation {
    const last = this.#last
    const isReusable = this.binder.conditions.length === 0 && gateway !== undefined
    if (isReusable && last?.gateway === gateway && areSameForHost(last.ports, ports, gateway)) return last
    const reservation = { gateway, ports, reserved: this.binder.reserve(ports, isComplete) }
    this.#last = isComplete ? reservation : undefined
    return reservation
  }

  invalidate(): void {
    this.#last = undefined
  }

  /** Whether the last reservation needs another attempt. */
  async isDue(): Promise<boolean> {
    return (await this.#proxy.hasDied()) || this.binder.conditions.length > 0
  }

  haveMoved(ports: readonly PublishedPort[]): boolean {
    return haveMoved(this.#last?.ports ?? [], ports)
  }

  /** Returns the reason why a container cannot get one of its host ports, or undefined if it can get them all. */
  findProblem({ id, hostPorts = [] }: LocalEndpoint, all: readonly LocalEndpoint[]): string | undefined {
    const others = all.filter((other) => other.id !== id)
    for (const port of hostPorts) {
      const isTaken = others.some((other) => other.hostPorts?.some((own) => collide(own, port)))
      const problem = isTaken ? 'another container has it' : this.binder.problem(toClaim(port))
      if (problem !== undefined) return `port ${port.hostPort}/${port.protocol} of the host: ${problem}`
    }
    return undefined
  }
}
