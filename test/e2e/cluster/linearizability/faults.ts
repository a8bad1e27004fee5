import { closeSync, mkdirSync, openSync, rmSync, statSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { ClusterNode } from '../../../lib/cluster/cluster.js'
import { DaemonExited } from '../../../lib/cluster/daemon-process.js'
import { eventually } from '../../../lib/eventually.js'
import type { Host } from '../../../lib/hosts/host.js'
import type { Cut } from '../../../lib/hosts/switch.js'
import type { Lab } from './lab.js'
import { fillDisk } from '../../../lib/hosts/small-disk.js'

/** The effect of an injected fault. */
export interface Damage {
  /** The time at which the fault was injected. */
  readonly atMs: number
  /** Managers that cannot serve their clients now. */
  readonly broken: readonly ClusterNode[]
  /** A dead worker whose tasks must move to other nodes. */
  readonly deadWorker?: ClusterNode
  /** Undoes the fault, including any steps that an operator would take. Returns an optional note for the report. */
  mend(): Promise<string | undefined>
}

export interface Fault {
  readonly name: string
  /** Whether the fault forces a new leader election. */
  readonly losesLeader: boolean
  /** Whether each node needs its own network and disk. */
  readonly needsNamespaces: boolean
  /** Does the slow, harmless setup before the fault is injected. */
  prepare?(lab: Lab): Promise<void>
  strike(lab: Lab): Promise<Damage>
}

const pageBytes = 4096

async function start({ skepd }: ClusterNode): Promise<undefined> {
  await skepd.restart('SIGKILL')
  return undefined
}

const killLeader: Fault = {
  name: 'kill-leader',
  losesLeader: true,
  needsNamespaces: false,
  async strike({ leader }) {
    const atMs = performance.now()
    await leader.skepd.kill()
    return { atMs, broken: [leader], mend: () => start(leader) }
  },
}

const killFollower: Fault = {
  name: 'kill-follower',
  losesLeader: false,
  needsNamespaces: false,
  async strike(lab) {
    const follower = lab.someFollower()
    const atMs = performance.now()
    await follower.skepd.kill()
    return { atMs, broken: [follower], mend: () => start(follower) }
  },
}

const killWorker: Fault = {
  name: 'kill-worker',
  losesLeader: false,
  needsNamespaces: false,
  async strike(lab) {
    const worker = await lab.busyWorker()
    const restore = await lab.cluster.shortenHeartbeats()
    const atMs = performance.now()
    await worker.skepd.kill()
    return { atMs, broken: [], deadWorker: worker, mend: () => restore().then(() => start(worker)) }
  },
}

const killLeaderAndWorker: Fault = {
  name: 'kill-leader-and-worker',
  losesLeader: true,
  needsNamespaces: false,
  async strike(lab) {
    const { leader } = lab
    const worker = await lab.busyWorker()
    const restore = await lab.cluster.shortenHeartbeats(lab.managers.indexOf(lab.someFollower()) + 1)
    const atMs = performance.now()
    await Promise.all([leader, worker].map(({ skepd }) => skepd.kill()))
    return {
      atMs,
      broken: [leader],
      deadWorker: worker,
      mend: async () => {
        await restore()
        await Promise.all([start(leader), start(worker)])
        return undefined
      },
    }
  },
}

const stopLeader: Fault = {
  name: 'sigstop-leader',
  losesLeader: true,
  needsNamespaces: false,
  strike({ leader }) {
    leader.skepd.signal('SIGSTOP')
    return Promise.resolve({
      atMs: performance.now(),
      broken: [leader],
      mend: () => {
        leader.skepd.signal('SIGCONT')
        return Promise.resolve(undefined)
      },
    })
  },
}

/** A fault that drops the leader's packets, in one or both directions. */
function cutLeader(name: string, what: Cut): Fault {
  return {
    name,
    losesLeader: true,
    needsNamespaces: true,
    strike(lab) {
      const { leader } = lab
      const host = lab.hostOf(leader)
      host.cut(what)
      return Promise.resolve({
        atMs: performance.now(),
        broken: [leader],
        mend: () => {
          host.heal()
          return Promise.resolve(undefined)
        },
      })
    },
  }
}

/** A fault that partitions one follower from the leader. Both still reach the third manager. */
const cutOneLink: Fault = {
  name: 'cut-one-link',
  losesLeader: false,
  needsNamespaces: true,
  strike(lab) {
    const follower = lab.someFollower()
    const host = lab.hostOf(lab.leader)
    host.cut('both', lab.hostOf(follower))
    return Promise.resolve({
      atMs: performance.now(),
      broken: [follower],
      mend: () => {
        host.heal()
        return Promise.resolve(undefined)
      },
    })
  },
}

/** Moves a node's data root to a 64 MiB disk, and back afterwards. */
class SmallDataRoot {
  readonly #host: Host
  readonly #node: ClusterNode
  readonly #root: string
  readonly #small: string

  constructor(lab: Lab, node: ClusterNode) {
    this.#host = lab.hostOf(node)
    this.#node = node
    this.#root = node.skepd.dataRoot
    this.#small = join(node.skepd.dir, 'small')
  }

  async moveIn(): Promise<void> {
    await this.#node.skepd.kill('SIGTERM')
    mkdirSync(this.#small)
    await this.#run(`mount -t tmpfs -o size=64m tmpfs ${this.#small}`)
    await this.#run(`cp -a ${this.#root}/. ${this.#small}`)
    await this.#run(`mount --bind ${this.#small} ${this.#root}`)
    await this.#node.skepd.restart()
  }

  /** @returns a function that frees the space. */
  fill(): () => void {
    const root = this.#host.path(this.#root)
    // Without its ballast, a manager stops voting at the next write that needs room.
    rmSync(join(root, 'swarm/ballast'), { recursive: true, force: true })
    return fillDisk(root)
  }

  async moveOut(): Promise<void> {
    await this.#node.skepd.kill('SIGTERM')
    await this.#run(`umount ${this.#root}`)
    await this.#run(`rm -rf ${this.#root}`)
    await this.#run(`cp -a ${this.#small}/. ${this.#root}`)
    await this.#run(`umount ${this.#small}`)
    rmSync(this.#small, { recursive: true })
    await this.#node.skepd.restart()
  }

  async #run(line: string): Promise<void> {
    const [command = '', ...args] = line.split(' ')
    await this.#host.exec(command, ...args)
  }
}

/** A fault that fills a follower's disk. The follower must not acknowledge entries that it cannot write. */
function fullDisk(): Fault {
  const prepared: { disk?: SmallDataRoot; follower?: ClusterNode } = {}
  return {
    name: 'full-disk-follower',
    losesLeader: false,
    needsNamespaces: true,
    async prepare(lab) {
      const follower = lab.someFollower()
      const disk = new SmallDataRoot(lab, follower)
      await disk.moveIn()
      Object.assign(prepared, { disk, follower })
    },
    async strike() {
      const { disk, follower } = prepared
      if (disk === undefined || follower === undefined) throw new Error('there is no disk to fill up')
      const atMs = performance.now()
      const freeUpSpace = disk.fill()
      return {
        atMs,
        broken: [follower],
        mend: async () => {
          const line = await eventually(
            'the follower to say why',
            () => /.*is full.*/.exec(follower.skepd.log())?.[0],
          )
          freeUpSpace()
          await disk.moveOut()
          return line
        },
      }
    },
  }
}

/**
 * A fault that corrupts the last page of a follower's database. The follower must report that, or recover from the
 * others.
 */
const corruptFollower: Fault = {
  name: 'corrupt-last-page',
  losesLeader: false,
  needsNamespaces: false,
  async strike(lab) {
    const follower = lab.someFollower()
    const atMs = performance.now()
    await follower.skepd.kill('SIGTERM')
    const path = join(follower.skepd.dataRoot, 'swarm/raft/manager.db')
    const file = openSync(path, 'r+')
    const { size } = statSync(path)
    const garbage = Buffer.from(Array.from({ length: pageBytes }, () => Math.floor(lab.random() * 256)))
    writeSync(file, garbage, 0, pageBytes, size - pageBytes)
    closeSync(file)
    return { atMs, broken: [follower], mend: () => recoverFromCorruption(lab, follower) }
  },
}

async function recoverFromCorruption(lab: Lab, follower: ClusterNode): Promise<string | undefined> {
  try {
    await follower.skepd.restart()
  } catch (error) {
    if (!(error instanceof DaemonExited)) throw error
    throw new Error('the daemon of a manager whose database is damaged does not start', { cause: error })
  }
  const outcome = await eventually('the damaged manager to refuse, or to be back', async () => {
    const { Swarm } = (await follower.skepd.request('GET', '/info')).json() as {
      Swarm: { LocalNodeState: string; Error: string }
    }
    if (Swarm.LocalNodeState === 'error') return { refusal: Swarm.Error }
    return (await lab.isBack(follower)) && { refusal: undefined }
  })
  if (outcome.refusal === undefined) return 'recovered by itself'
  if (!/^the database .*manager\.db of this manager is damaged: /.test(outcome.refusal)) {
    lab.history.report(`${follower.name}: a damaged database is refused with: ${outcome.refusal}`)
  }
  await lab.replace(follower)
  return `refused: ${outcome.refusal}`
}

/** All faults that the lab can inject. */
export const faults: readonly Fault[] = [
  killLeader,
  killFollower,
  killWorker,
  killLeaderAndWorker,
  stopLeader,
  cutLeader('partition-leader', 'both'),
  cutLeader('deafen-leader', 'in'),
  cutLeader('mute-leader', 'out'),
  cutOneLink,
  fullDisk(),
  corruptFollower,
]
