// Finds out whether a task's container accepts connections, and at which ports.
import type { ContainerInspect } from '../../../client/responses.js'
import { abortable } from '../../../env/abortable.js'
import type { PortFault } from '../../../model/objects.js'
import type { PortConfig } from '../../../model/spec/index.js'
import { listPortsOfBindings } from '../container-config.js'
import { hasHealthCheck } from './container-states.js'
import { hasServerSocket, untilListening } from './listening.js'
import { listAwaitedPorts, listDialledPorts, isTcp, parsePortNumber } from './port-check.js'
import { untilSiteResponds } from './site-probe.js'
import { engineStep, type ControlledContainer } from './controlled-container.js'

export class ContainerReadiness {
  readonly #container: ControlledContainer
  #mainPort: number | undefined

  constructor(container: ControlledContainer) {
    this.#container = container
  }

  async listening(
    signal: AbortSignal,
    onFault: (fault: PortFault | undefined) => void,
    isFirstStart = false,
  ): Promise<void> {
    const container =
      this.#container.outcome ?? (await engineStep(signal, () => this.#container.mustInspect(signal)))
    let isConfirmed = false
    try {
      isConfirmed = await this.#checkPorts(container, signal, onFault)
      if (isConfirmed && isFirstStart && !hasHealthCheck(container)) {
        const site = { task: this.#container.task, sandbox: this.#container.getSandboxPath(container) }
        isConfirmed = await untilSiteResponds(this.#container.host.env, site, signal, onFault)
      }
    } finally {
      // A task whose ports cannot be checked gets traffic anyway. But if the check failed because the container has
      // ended, this method must not resolve. The task would count as ready, and its predecessor would be stopped.
      const now = isConfirmed ? container : await engineStep(signal, () => this.#container.inspect(signal))
      const isStillRunning = now?.State.Running === true && now.State.Pid === container.State.Pid
      // Block until the agent sees the task end, and aborts the signal.
      if (!isStillRunning) await abortable(signal, new Promise(() => undefined))
    }
    await this.#container.proxy?.reload(signal)
  }

  /** Waits until the container's ports are open. @returns false if its sockets cannot be seen. */
  async #checkPorts(
    container: ContainerInspect,
    signal: AbortSignal,
    onFault: (fault: PortFault | undefined) => void,
  ): Promise<boolean> {
    const { env, networks } = this.#container.host
    const { task, dependencies } = this.#container
    if (dependencies.supervisor !== undefined) {
      await Promise.all([dependencies.supervisor.untilReady(task.id, signal), networks.afterStart?.(task)])
      return false
    }
    const endpoints = networks.endpoints(this.#container.task.id)
    const sandbox = this.#container.getSandboxPath(container)
    const isHealthy = hasHealthCheck(container)
    const dialled = listDialledPorts(this.#container.task, endpoints)
    const predecessor = this.#container.task.rollout?.predecessor
    const previousPort = !isHealthy && predecessor?.kind === 'listening' ? predecessor.port : undefined
    const ports = listAwaitedPorts(dialled, previousPort)
    const needsCheck = sandbox !== '' && !(isHealthy && ports.length === 0)
    const [open] = await Promise.all([
      needsCheck ? untilListening(env, { sandbox, ports, isHealthy }, signal, onFault) : new Set<string>(),
      networks.afterStart?.(this.#container.task),
    ])
    this.#container.hasServed ||= isHealthy || (open?.size ?? 0) > 0
    const main = dialled.filter(isTcp).find(({ port }) => open?.has(port))
    this.#mainPort = main === undefined ? undefined : parsePortNumber(main.port)
    return open !== undefined
  }

  mainPort(): number | undefined {
    return this.#mainPort
  }

  async listensNow(signal: AbortSignal): Promise<boolean> {
    return hasServerSocket(this.#container.getSandboxPath(await this.#container.mustInspect(signal)))
  }

  async portStatus(): Promise<readonly PortConfig[]> {
    const container = this.#container.outcome ?? (await this.#container.inspect())
    const ports = [...listPortsOfBindings(container?.NetworkSettings.Ports ?? {})]
    // Add the ports that Skep publishes. The engine lists only the ports that it publishes itself.
    for (const { hostPorts = [] } of this.#container.host.networks.endpoints(this.#container.task.id))
      for (const { protocol, hostPort, containerPort } of hostPorts)
        ports.push({
          Protocol: protocol,
          TargetPort: containerPort,
          PublishedPort: hostPort,
          PublishMode: 'host',
        })
    // Engines list a port once for each address family.
    return [...new Map(ports.map((port) => [JSON.stringify(port), port])).values()]
  }
}
