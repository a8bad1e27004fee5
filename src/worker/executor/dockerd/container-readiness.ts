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
import { engineStep, type TaskContainer } from './task-container.js'

export class ContainerReadiness {
  readonly #subject: TaskContainer
  #mainPort: number | undefined

  constructor(subject: TaskContainer) {
    this.#subject = subject
  }

  async listening(
    signal: AbortSignal,
    onFault: (fault: PortFault | undefined) => void,
    isFirstStart = false,
  ): Promise<void> {
    const container =
      this.#subject.outcome ?? (await engineStep(signal, () => this.#subject.mustInspect(signal)))
    let isConfirmed = false
    try {
      isConfirmed = await this.#checkPorts(container, signal, onFault)
      if (isConfirmed && isFirstStart && !hasHealthCheck(container)) {
        const site = { task: this.#subject.task, sandbox: this.#subject.getSandboxPath(container) }
        isConfirmed = await untilSiteResponds(this.#subject.host.env, site, signal, onFault)
      }
    } finally {
      // A task whose ports cannot be checked gets traffic anyway. But if the check failed because the container has
      // ended, this method must not resolve. The task would count as ready, and its predecessor would be stopped.
      const now = isConfirmed ? container : await engineStep(signal, () => this.#subject.inspect(signal))
      const isStillRunning = now?.State.Running === true && now.State.Pid === container.State.Pid
      // Block until the agent sees the task end, and aborts the signal.
      if (!isStillRunning) await abortable(signal, new Promise(() => undefined))
    }
    await this.#subject.proxy?.reload(signal)
  }

  /** Waits until the container's ports are open. @returns false if its sockets cannot be seen. */
  async #checkPorts(
    container: ContainerInspect,
    signal: AbortSignal,
    onFault: (fault: PortFault | undefined) => void,
  ): Promise<boolean> {
    const { env, networks } = this.#subject.host
    const endpoints = networks.endpoints(this.#subject.task.id)
    const sandbox = this.#subject.getSandboxPath(container)
    const isHealthy = hasHealthCheck(container)
    const dialled = listDialledPorts(this.#subject.task, endpoints)
    const predecessor = this.#subject.task.rollout?.predecessor
    const previousPort = !isHealthy && predecessor?.kind === 'listening' ? predecessor.port : undefined
    const ports = listAwaitedPorts(dialled, previousPort)
    const needsCheck = sandbox !== '' && !(isHealthy && ports.length === 0)
    const [open] = await Promise.all([
      needsCheck ? untilListening(env, { sandbox, ports, isHealthy }, signal, onFault) : new Set<string>(),
      networks.afterStart?.(this.#subject.task),
    ])
    const main = dialled.filter(isTcp).find(({ port }) => open?.has(port))
    this.#mainPort = main === undefined ? undefined : parsePortNumber(main.port)
    return open !== undefined
  }

  mainPort(): number | undefined {
    return this.#mainPort
  }

  async listensNow(signal: AbortSignal): Promise<boolean> {
    return hasServerSocket(this.#subject.getSandboxPath(await this.#subject.mustInspect(signal)))
  }

  async portStatus(): Promise<readonly PortConfig[]> {
    const container = this.#subject.outcome ?? (await this.#subject.inspect())
    const ports = [...listPortsOfBindings(container?.NetworkSettings.Ports ?? {})]
    // Add the ports that Skep publishes. The engine lists only the ports that it publishes itself.
    for (const { hostPorts = [] } of this.#subject.host.networks.endpoints(this.#subject.task.id))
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
