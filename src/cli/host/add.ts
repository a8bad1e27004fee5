import { Type } from 'typebox'
import type { DaemonClient } from '../../client/daemon-client.js'
import { createContext } from '../../client/contexts.js'
import { defaultDataPathPort } from '../../model/cluster/cluster-defaults.js'
import { wantsEncryption } from '../../model/networks/encryption.js'
import { errorText, hasCode } from '../../model/errors.js'
import { Shape } from '../../model/validation/shape.js'
import { call } from '../../routes/call.js'
import { examinationText, summarizeFindings } from '../doctor/command.js'
import { pause } from '../env.js'
import { findManagerIp, orderPromotions, planAdd, type AddInput, type AddStep } from './add-plan.js'
import { examineContext, fetchNodeId, saveContext } from './context.js'
import { examineHost, type HostInventory } from './facts.js'
import { installDocker, installSkep, installWireGuard, joinGroups, switchSocket } from './install.js'
import { joinSwarm } from './join.js'
import { approve, getPrinter, type PlanOptions } from './plan.js'
import { replaceLostNodes, reportRebuild, restoreApplications, restoreSwarm } from './rebuild.js'
import { sshHost, type SshHost } from './ssh-host.js'
import { managersOfContext, survivorsAmong } from './survivors.js'
import {
  awaitNode,
  chooseDemoted,
  demote,
  examineSwarm,
  promotionLabel,
  sshLabel,
  tryPromotion,
  updateNode,
} from './swarm.js'

type AddOptions = PlanOptions &
  Omit<AddInput, 'hosts' | 'nodes' | 'dataPort' | 'isEncrypted' | 'rebuild'> & {
    /** The backups of a lost swarm, and the context that will reach it. */
    readonly restore?: AddInput['rebuild']
  }

const nodeIdShape = new Shape(
  Type.Object({ Swarm: Type.Object({ NodeID: Type.String({ pattern: '^\\w{25}$' }) }) }),
)
/** WireGuard repeats a lost handshake after this time. */
const handshakeRetryMs = 5000
const installKinds: readonly AddStep['kind'][] = ['docker', 'wireguard', 'skep', 'leave', 'socket', 'groups']

/** One run of `skep host add`. It is safe to interrupt, and to run again. */
export class HostAdder {
  readonly #options: AddOptions
  #manager: DaemonClient | undefined
  /** The IDs of the nodes that this run has added, by destination. */
  readonly #nodeIds = new Map<string, string>()
  readonly #promotedIds = new Set<string>()
  /** Set if a rebuild has left an application without its data, down or unsaved. */
  #isIncomplete = false

  /** @param manager undefined if this machine knows no swarm. */
  constructor(manager: DaemonClient | undefined, options: AddOptions) {
    this.#manager = manager
    this.#options = options
  }

  /**
   * @param contextName the context that reaches the swarm, or will, if any.
   * @returns the exit code.
   */
  async run(destinations: readonly string[], contextName: string | undefined): Promise<number> {
    const input = await this.#withRebuild(await this.#examine(destinations))
    const plan = planAdd(input)
    if (!(await approve(plan, this.#options))) return 0
    const installs = plan.steps.filter(({ kind }) => installKinds.includes(kind))
    const results = await Promise.allSettled(
      destinations.map((target) =>
        this.#perform(installs.filter(({ destination }) => destination === target)),
      ),
    )
    const failures = results.flatMap((result) =>
      result.status === 'rejected' ? errorText(result.reason) : [],
    )
    if (failures.length > 0) throw new Error(failures.join('\n'))
    const later = plan.steps.filter((step) => !installs.includes(step))
    await this.#perform(later.filter(({ kind }) => kind !== 'promote' && kind !== 'data'))
    await this.#promote(input)
    await this.#perform(later.filter(({ kind }) => kind === 'data'))
    if (this.#manager === undefined) return 0
    const context = await examineContext(contextName)
    if (context !== undefined) saveContext(context, (await examineSwarm(this.#manager)).nodes)
    const hasJoined = plan.steps.some(({ kind }) => kind === 'join')
    const examination = await examineNodes(this.#manager, hasJoined)
    getPrinter(this.#options)(examinationText(examination, false))
    const works =
      this.#options.restore === undefined ||
      (await reportRebuild(this.#manager, input.hosts, !this.#isIncomplete))
    return summarizeFindings(examination) === 'fail' || this.#isIncomplete || !works ? 1 : 0
  }

  /** Adds the rebuild, unless an earlier run has finished it. @throws {Error} if a running swarm is in its way. */
  async #withRebuild(input: AddInput): Promise<AddInput> {
    const { restore, newContext } = this.#options
    if (restore === undefined) return input
    const {
      context,
      source: { url },
    } = restore
    if (this.#manager !== undefined) {
      const { target, isReadOnly } = await call(this.#manager, 'GET /skep/v1/backups')
      if (target !== url)
        throw new Error(
          `${input.hosts[0]?.destination} manages a swarm that does not use ${url}. Name an empty host first`,
        )
      if (!isReadOnly) return input
    } else if (newContext === undefined) {
      const [survivor] = await survivorsAmong(managersOfContext(context))
      if (survivor !== undefined)
        throw new Error(
          `nothing has changed, because the swarm of the context "${context}" still runs on ${survivor}. See "If an old host still runs" in docs/backups.md. To restore another swarm, add --context NAME`,
        )
    }
    const nodes = input.nodes.filter(
      ({ id, isUp }) => isUp || input.hosts.some(({ nodeId }) => nodeId === id),
    )
    return { ...input, nodes, rebuild: restore }
  }

  /** Examines one host at a time, because `ssh` may ask about each one's key. */
  async #examine(destinations: readonly string[]): Promise<AddInput> {
    const hosts: HostInventory[] = []
    let nodes = this.#manager === undefined ? [] : (await examineSwarm(this.#manager)).nodes
    for (const destination of destinations) {
      const host = await examineHost(sshHost(destination), findManagerIp({ ...this.#options, hosts, nodes }))
      // An interrupted run, or a colleague, has started the swarm.
      if (hosts.length === 0 && host.isManager === 'true') this.#manager ??= sshHost(destination).api
      const isUnlisted = host.nodeId !== '' && !nodes.some(({ id }) => id === host.nodeId)
      if (this.#manager !== undefined && isUnlisted) nodes = (await examineSwarm(this.#manager)).nodes
      hosts.push(host)
    }
    const swarm = this.#manager && (await call(this.#manager, 'GET /swarm'))
    const dataPort = swarm?.DataPathPort || defaultDataPathPort
    return {
      ...this.#options,
      hosts,
      nodes,
      dataPort,
      isEncrypted: swarm && wantsEncryption({ spec: swarm.Spec }),
    }
  }

  async #perform(steps: readonly AddStep[]): Promise<void> {
    for (const step of steps) {
      const host = sshHost(step.destination)
      getPrinter(this.#options)(`${step.destination}: ${step.text}`)
      await host.attempt(() => this.#step(host, step))
    }
  }

  /** Performs the promotions. If the swarm refuses a node, the rest is planned again without it. */
  async #promote(input: AddInput): Promise<void> {
    const { hosts } = input
    const steps = planAdd(input).steps.flatMap((step) =>
      step.kind === 'promote' ? { ...step, nodeId: this.#getNodeId(step) } : [],
    )
    const manager = this.#manager
    if (manager === undefined || steps.length === 0) return
    const print = getPrinter(this.#options)
    const { nodes } = await examineSwarm(manager)
    for (const { destination, text, nodeId } of orderPromotions(steps, { hosts, nodes })) {
      print(`${destination}: ${text}`)
      const refusal = await sshHost(destination).attempt(() => tryPromotion(manager, nodeId))
      if (refusal !== undefined) {
        print(`${destination}: stays a worker: ${refusal}. To try again, add this host again`)
        const others = hosts.map((host) => host.destination).filter((other) => other !== destination)
        await this.#promote(await this.#examine(others))
        return this.#avoidTwoManagers(manager)
      }
      this.#promotedIds.add(nodeId)
    }
  }

  /** Takes a promotion back if the swarm has refused the third manager. */
  async #avoidTwoManagers(manager: DaemonClient): Promise<void> {
    const node = chooseDemoted((await examineSwarm(manager)).nodes, this.#promotedIds)
    if (node === undefined) return
    getPrinter(this.#options)(
      `${node.destination}: become a worker again, because two managers are less reliable than one`,
    )
    await demote(manager, node.id)
  }

  #getNodeId({ destination, nodeId }: Extract<AddStep, { readonly nodeId: unknown }>): string {
    return nodeId ?? this.#nodeIds.get(destination) ?? ''
  }

  /** Performs any step but a promotion. */
  async #step(host: SshHost, step: AddStep): Promise<unknown> {
    if (step.kind === 'docker') return installDocker(host, step.format)
    if (step.kind === 'wireguard') return installWireGuard(host, step.format)
    if (step.kind === 'skep') return installSkep(host, step.file)
    if (step.kind === 'socket') return switchSocket(host)
    if (step.kind === 'groups') return joinGroups(host, step.user)
    if (step.kind === 'leave') return giveUpJoin(host)
    if (step.kind === 'context') return createContext(step.name, step.url, process.env)
    const manager = (this.#manager ??= host.api)
    if (step.kind === 'replace') return replaceLostNodes(host, step)
    if (step.kind === 'data') return (this.#isIncomplete = !(await restoreApplications(manager)))
    if (step.kind === 'restore') return restoreSwarm(host, step.source, step.ip)
    if ('ip' in step) return this.#enter(manager, host, step.kind, step.ip)
    return this.#label(manager, host, this.#getNodeId(step))
  }

  /** Makes the host a node. */
  async #enter(manager: DaemonClient, host: SshHost, kind: 'init' | 'join', ip: string): Promise<void> {
    const addresses = { ListenAddr: ip.includes(':') ? '[::]' : '0.0.0.0', AdvertiseAddr: ip }
    const others = kind === 'init' ? [] : (await examineSwarm(manager)).nodes
    const Spec = { Labels: { 'skep.encrypt': this.#options.encrypt ? 'on' : 'off' } }
    if (kind === 'init')
      await call(host.api, 'POST /swarm/init', { json: { ...addresses, Spec } }).catch(
        async (error: unknown) => {
          // The request of an interrupted run may have been under way.
          if (!hasCode(error, 'Unavailable') || (await fetchNodeId(host.api)) === '') throw error
        },
      )
    else await joinSwarm(manager, host.api, addresses, others)
    const id = (await host.api.read(nodeIdShape, 'GET', '/info')).Swarm.NodeID
    if (others.some((node) => node.id === id)) throw new Error(`it claims to be the existing node ${id}`)
    this.#nodeIds.set(host.destination, id)
    await this.#label(manager, host, id)
  }

  /** Records what later runs must know. A node changes while it comes up, which would make the update stale. */
  async #label(manager: DaemonClient, { destination }: SshHost, id: string): Promise<void> {
    await awaitNode(manager, id)
    const promotion = this.#options.onlyWorkers ? 'never' : 'auto'
    await updateNode(manager, id, (spec) => ({
      ...spec,
      Labels: { [sshLabel]: destination, ...spec.Labels, [promotionLabel]: promotion },
    }))
  }
}

/** Runs the doctor. A new node may lose its first handshake, so a failure right after a join gets a second look. */
async function examineNodes(manager: DaemonClient, hasJoined: boolean) {
  const examine = () => call(manager, 'GET /skep/v1/doctor', { query: { all: true } })
  const first = await examine()
  if (!hasJoined || summarizeFindings(first) !== 'fail') return first
  await pause(handshakeRetryMs)
  return examine()
}

async function giveUpJoin({ api }: SshHost): Promise<void> {
  // The user may have opened the firewall while reading the plan. Leaving now would leave a dead node behind.
  if ((await fetchNodeId(api)) !== '') throw new Error('it has joined meanwhile. Run this command again')
  await call(api, 'POST /swarm/leave')
}
