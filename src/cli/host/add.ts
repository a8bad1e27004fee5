import { Type } from 'typebox'
import type { DaemonClient } from '../../client/daemon-client.js'
import { createContext } from '../../client/contexts.js'
import { defaultDataPathPort } from '../../model/cluster/cluster-defaults.js'
import { readValidLabel } from '../../model/labels/index.js'
import { wantsBucketWitness } from '../../model/cluster/bucket-witness.js'
import { fallbackTunnelPort } from '../../model/networks/tunnel-port.js'
import { errorText, hasCode } from '../../model/errors.js'
import { sshLabel } from '../../model/nodes/ssh-destination.js'
import { Shape } from '../../model/validation/shape.js'
import { call } from '../../routes/call.js'
import { formatExamination, summarizeFindings } from '../doctor/command.js'
import { pause } from '../env.js'
import { awaitBucketVote } from '../label/command.js'
import { findManagerIp, orderPromotions, planAdd, type AddInput, type AddStep } from './add-plan.js'
import { examineContext, fetchNodeId, saveContext } from './context.js'
import { examineHost, type HostInventory } from './facts.js'
import { installDocker, installSkep, installWireGuard, joinGroups, switchSocket } from './install.js'
import { joinSwarm } from './join.js'
import { approve, getPrinter, type PlanOptions } from './plan.js'
import { replaceLostNodes, reportRebuild, restoreApplications, restoreSwarm } from './rebuild.js'
import { sshHost, type SshHost } from './ssh-host.js'
import { listManagersOfContext, findSurvivors } from './survivors.js'
import {
  awaitNode,
  chooseDemoted,
  demote,
  examineSwarm,
  promotionLabel,
  tryPromotion,
  updateNode,
} from './swarm.js'

type AddOptions = PlanOptions &
  Omit<
    AddInput,
    | 'hosts'
    | 'nodes'
    | 'dataPort'
    | 'tunnelPort'
    | 'userPort'
    | 'isEncrypted'
    | 'hasBucketWitness'
    | 'rebuild'
  > & {
    /**
     * For `--restore`: where the backups of the lost swarm are, and the Docker context that will reach the rebuilt one.
     */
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
  /** Set if a rebuild has left an application stopped, without its data or without a backup. */
  #isIncomplete = false

  /** @param manager undefined if this machine knows no swarm. */
  constructor(manager: DaemonClient | undefined, options: AddOptions) {
    this.#manager = manager
    this.#options = options
  }

  /**
   * @param contextName the Docker context that reaches the swarm, or that this run creates for it.
   * @returns the exit code.
   */
  async run(destinations: readonly string[], contextName: string | undefined): Promise<number> {
    const input = await this.#addRebuild(await this.#examine(destinations))
    const plan = planAdd(input)
    if (!(await approve(plan, this.#options))) return 0

    const installs = plan.steps.filter(({ kind }) => installKinds.includes(kind))
    const later = plan.steps.filter((step) => !installs.includes(step))
    await this.#installInParallel(destinations, installs)
    await this.#perform(later.filter(({ kind }) => kind !== 'promote' && kind !== 'data'))
    await this.#promote(input)
    await this.#perform(later.filter(({ kind }) => kind === 'data'))
    if (this.#manager === undefined) return 0
    if (input.hasBucketWitness && this.#promotedIds.size > 0) await awaitBucketVote(this.#manager)

    const context = await examineContext(contextName)
    if (context !== undefined) await saveContext(context, this.#manager)

    const hasJoined = plan.steps.some(({ kind }) => kind === 'join')
    const examination = await runDoctor(this.#manager, hasJoined)
    getPrinter(this.#options)(formatExamination(examination, false))
    if (this.#options.restore !== undefined) {
      const works = await reportRebuild(this.#manager, input.hosts, !this.#isIncomplete)
      if (!works) return 1
    }
    return summarizeFindings(examination) === 'fail' || this.#isIncomplete ? 1 : 0
  }

  /** Lets each host finish its steps, even if another fails. @throws {Error} with the failures of all hosts. */
  async #installInParallel(destinations: readonly string[], steps: readonly AddStep[]): Promise<void> {
    const installations = destinations.map((destination) =>
      this.#perform(steps.filter((step) => step.destination === destination)),
    )
    const failures: string[] = []
    for (const result of await Promise.allSettled(installations)) {
      if (result.status === 'rejected') failures.push(errorText(result.reason))
    }
    if (failures.length > 0) throw new Error(failures.join('\n'))
  }

  /**
   * Adds the rebuild of a lost swarm to the input, if `--restore` asks for it and no earlier run has finished it.
   * @throws {Error} if the first host manages another swarm, or the old swarm still runs.
   */
  async #addRebuild(input: AddInput): Promise<AddInput> {
    const { restore, newContext } = this.#options
    if (restore === undefined) return input
    const { context } = restore
    const { url } = restore.source
    if (this.#manager !== undefined) {
      const { target, isReadOnly } = await call(this.#manager, 'GET /skep/v1/backups')
      if (target !== url)
        throw new Error(
          `${input.hosts[0]?.destination} manages a swarm that does not use ${url}. Name an empty host first`,
        )
      if (!isReadOnly) return input
    } else if (newContext === undefined) {
      const [survivor] = await findSurvivors(listManagersOfContext(context))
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

  /** Examines one host at a time, because `ssh` may ask the user to confirm each host key. */
  async #examine(destinations: readonly string[]): Promise<AddInput> {
    const hosts: HostInventory[] = []
    let nodes = this.#manager === undefined ? [] : (await examineSwarm(this.#manager)).nodes
    for (const destination of destinations) {
      const host = await examineHost(sshHost(destination), findManagerIp({ ...this.#options, hosts, nodes }))
      // If the first host is already a manager, use its swarm. An interrupted run or a colleague may have created it.
      if (hosts.length === 0 && host.isManager === 'true') this.#manager ??= sshHost(destination).api
      const isUnlisted = host.nodeId !== '' && !nodes.some(({ id }) => id === host.nodeId)
      if (this.#manager !== undefined && isUnlisted) nodes = (await examineSwarm(this.#manager)).nodes
      hosts.push(host)
    }
    const swarm = this.#manager && (await call(this.#manager, 'GET /swarm'))
    const status = this.#manager && (await call(this.#manager, 'GET /skep/v1/status'))
    const dataPort = swarm?.DataPathPort || defaultDataPathPort
    return {
      ...this.#options,
      hosts,
      nodes,
      dataPort,
      tunnelPort: status && (status.tunnel?.port ?? fallbackTunnelPort),
      userPort: readValidLabel(swarm?.Spec.Labels, 'skep.access.listen')?.port,
      isEncrypted: status && status.encryption !== 'off',
      hasBucketWitness: wantsBucketWitness(swarm && { spec: swarm.Spec }),
    }
  }

  async #perform(steps: readonly AddStep[]): Promise<void> {
    for (const step of steps) {
      const host = sshHost(step.destination)
      getPrinter(this.#options)(`${step.destination}: ${step.text}`)
      await host.attempt(() => this.#step(host, step))
    }
  }

  /** Promotes workers to managers. If the swarm refuses a node, plans the remaining promotions again without it. */
  async #promote(input: AddInput): Promise<void> {
    const { hosts } = input
    const steps = []
    for (const step of planAdd(input).steps) {
      if (step.kind === 'promote') steps.push({ ...step, nodeId: this.#getNodeId(step) })
    }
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
        if (!input.hasBucketWitness) await this.#avoidTwoManagers(manager)
        return
      }
      this.#promotedIds.add(nodeId)
    }
  }

  /**
   * Demotes a node that this run has promoted, if the swarm has refused the third manager. Two managers are less
   * reliable than one, because the quorum then needs both.
   */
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

  /** Performs any step except a promotion. */
  async #step(host: SshHost, step: AddStep): Promise<unknown> {
    if (step.kind === 'docker') return installDocker(host, step.source)
    if (step.kind === 'wireguard') return installWireGuard(host, step.format, step.hasFreshLists)
    if (step.kind === 'skep') return installSkep(host, step.file, { hasFreshLists: step.hasFreshLists })
    if (step.kind === 'socket') return switchSocket(host)
    if (step.kind === 'groups') return joinGroups(host, step.user)
    if (step.kind === 'leave') return giveUpJoin(host)
    if (step.kind === 'context') return createContext(step.name, step.url, process.env)

    // Without a swarm, the first host becomes its manager.
    this.#manager ??= host.api
    const manager = this.#manager
    if (step.kind === 'replace') return replaceLostNodes(host, step)
    if (step.kind === 'data') {
      const isComplete = await restoreApplications(manager)
      this.#isIncomplete = !isComplete
      return undefined
    }
    if (step.kind === 'restore') {
      const { restore } = this.#options
      if (restore === undefined) throw new TypeError('the plan restores a swarm without --restore')
      return restoreSwarm(host, restore.source, step.ip)
    }
    if ('ip' in step) return this.#enter(manager, host, step.kind, step.ip)
    return this.#label(manager, host, this.#getNodeId(step))
  }

  /** Creates the swarm on the host, or joins the host to it. */
  async #enter(manager: DaemonClient, host: SshHost, kind: 'init' | 'join', ip: string): Promise<void> {
    const addresses = { ListenAddr: ip.includes(':') ? '[::]' : '0.0.0.0', AdvertiseAddr: ip }
    const others = kind === 'init' ? [] : (await examineSwarm(manager)).nodes
    if (kind === 'init') await initSwarm(host, addresses, this.#options.encrypt)
    else await joinSwarm(manager, host.api, addresses, others)

    const info = await host.api.read(nodeIdShape, 'GET', '/info')
    const id = info.Swarm.NodeID
    if (others.some((node) => node.id === id)) throw new Error(`it claims to be the existing node ${id}`)
    this.#nodeIds.set(host.destination, id)
    await this.#label(manager, host, id)
  }

  /** Labels a node with its SSH destination and whether it may be promoted, for later runs. */
  async #label(manager: DaemonClient, { destination }: SshHost, id: string): Promise<void> {
    // A node's version changes while it comes up, which would make the update fail.
    await awaitNode(manager, id)
    const promotion = this.#options.onlyWorkers ? 'never' : 'auto'
    await updateNode(manager, id, (spec) => ({
      ...spec,
      Labels: { [sshLabel]: destination, ...spec.Labels, [promotionLabel]: promotion },
    }))
  }
}

async function initSwarm(
  { api }: SshHost,
  addresses: { readonly ListenAddr: string; readonly AdvertiseAddr: string },
  encrypt: boolean | undefined,
): Promise<void> {
  const Spec = { Labels: { 'skep.encrypt': encrypt ? 'on' : 'off' } }
  try {
    await call(api, 'POST /swarm/init', { json: { ...addresses, Spec } })
  } catch (error) {
    // The request of an interrupted run may have created the swarm meanwhile.
    const isInSwarm = hasCode(error, 'Unavailable') && (await fetchNodeId(api)) !== ''
    if (!isInSwarm) throw error
  }
}

/**
 * Runs the checks of `skep doctor --all`. If they fail right after a join, retries once, because a new node may lose
 * its first WireGuard handshake.
 */
async function runDoctor(manager: DaemonClient, hasJoined: boolean) {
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
