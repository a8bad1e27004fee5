// Whole nodes with `skep.witness=bucket`. `sim/raft/bucket-simulation.test.ts` checks the protocol itself.
import assert from 'node:assert/strict'
import { basename } from 'node:path'
import { test } from 'node:test'
import { formatUnlockKey } from '../../../src/ca/index.js'
import { getWitnessAccess, withNewKey } from '../../../src/model/backups/backups.js'
import { requireCluster } from '../../../src/model/cluster/cluster-of.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import type { BackupTarget } from '../../../src/model/objects.js'
import { storeTimeoutMs } from '../../../src/raft/bucket/index.js'
import { decodeContent, encodeContent } from '../../../src/raft/bucket/object.js'
import { countManagers } from '../../../src/routes/manager-count.js'
import { FakeS3, fakeS3Credentials, s3Error } from '../../lib/fakes/fake-s3.js'
import { seeds } from '../seeds.js'
import { SimulatedBucket } from './bucket.js'
import type { Cluster } from './cluster.js'
import { faults } from './faults.js'
import { Invariants } from './invariants.js'
import type { Machine } from './machine.js'
import { Operator } from './operator.js'
import * as program from './program.js'
import { simulateHistory } from './simulation.js'
import { pause } from './world.js'

const build = { ...program, clusterVersion: latestClusterVersion }
const minuteMs = 60_000
const createKey = (byte: number) => formatUnlockKey(Buffer.alloc(32, byte))
const target = {
  url: 's3:https://s3/backups',
  credentials: fakeS3Credentials,
  key: createKey(1),
  image: 'restic',
}

/** A swarm with a backup target. `Invariants` checks that each read shows all acknowledged writes. */
class Swarm {
  readonly cluster: Cluster
  readonly operator: Operator
  readonly s3 = new FakeS3()
  /** The machines whose network does not reach the bucket. */
  readonly blocked = new Set<Machine>()

  constructor(cluster: Cluster) {
    const { world } = cluster
    const backups = new SimulatedBucket(world)
    this.cluster = cluster
    this.operator = new Operator(cluster, new Invariants(cluster))
    this.s3.travel = () => pause(world, world.chance.between(5, 60))
    cluster.equip = (machine) => {
      machine.bucket = backups
      machine.web = this.s3.web(() => !this.blocked.has(machine))
    }
  }

  async start(managers: number): Promise<void> {
    await this.operator.init(build)
    for (let count = 1; count < managers; count++) assert.ok(await this.operator.join(build, 'manager'))
    await this.setTarget(target)
  }

  get leader(): Machine {
    return this.cluster.leader ?? assert.fail('no leader')
  }

  get follower(): Machine {
    return this.cluster.machines.find((machine) => machine !== this.leader) ?? assert.fail()
  }

  get manager() {
    return this.leader.manager ?? assert.fail()
  }

  /** The paths and texts of the witnesses' objects. A power loss can leave a probe's object beside them. */
  get objects(): readonly (readonly [string, string])[] {
    return [...this.s3.objects].filter(([path]) => !path.includes('/probe-'))
  }

  get object(): readonly [string, string] {
    assert.equal(this.objects.length, 1)
    return this.objects[0] ?? assert.fail()
  }

  get problem() {
    return this.cluster.problems().find(({ kind }) => kind === 'no-spare-vote')
  }

  setTarget(changed: BackupTarget | undefined): Promise<void> {
    return this.manager.control.setBackupTarget({ ...(changed && { target: changed }) })
  }

  label(isSet: boolean): Promise<void> {
    return this.updateLabels({ 'skep.witness': isSet ? 'bucket' : '' })
  }

  updateLabels(Labels: Record<string, string> | undefined): Promise<void> {
    const { version, spec } = requireCluster(this.manager.view)
    const { Labels: _before, ...settings } = spec
    const rotations = { rotateWorkerToken: false, rotateManagerToken: false, rotateManagerUnlockKey: false }
    return this.manager.control.updateSwarm({
      version,
      spec: { ...settings, ...(Labels && { Labels }) },
      ...rotations,
    })
  }

  async setRole({ name }: Machine, Role: 'manager' | 'worker'): Promise<void> {
    const { id, version, spec } = this.manager.view.nodes.by('name', name)[0] ?? assert.fail()
    await this.manager.control.updateNode({ id, version, spec: { ...spec, Role } })
  }

  async until(
    what: string,
    condition: () => boolean,
    timeoutMs = 3 * minuteMs,
    everyMs?: number,
  ): Promise<void> {
    const isMet = await this.cluster.until(
      timeoutMs,
      () => this.cluster.leader !== undefined && condition(),
      everyMs,
    )
    assert.ok(isMet, `waited in vain for ${what}`)
  }

  untilVote(bucketVote: string | undefined, spare: number): Promise<void> {
    return this.until(`the state ${bucketVote}`, () => {
      const count = countManagers(this.manager)
      return count.bucketVote === bucketVote && count.spare === spare
    })
  }

  /** Cuts a machine's power, and checks that the others accept writes. Then starts it again. */
  async surviveLossOf(machine: Machine, electionMs = 10_000): Promise<void> {
    machine.losePower()
    await this.until('a leader', () => true, electionMs)
    await this.write()
    await this.cluster.start(machine)
    const hasAllWrites = () => machine.manager?.view.configs.size === this.manager.view.configs.size
    await this.until(`${machine.name} to catch up`, hasAllWrites)
  }

  /** Cuts the leader's power in the very moment in which the status says "can lose 1". */
  async loseLeaderOnceSpare(): Promise<void> {
    const hasSpare = () => this.cluster.leader !== undefined && countManagers(this.manager).spare === 1
    assert.ok(await this.cluster.until(3 * minuteMs, hasSpare, 1), 'waited in vain for a spare vote')
    // Many elections in a row lengthen the election timeout.
    await this.surviveLossOf(this.leader, minuteMs)
  }

  write(): Promise<unknown> {
    return this.manager.control.createConfig({
      spec: { Name: `c${this.cluster.world.clock.nowMs}`, Data: 'YQ==' },
    })
  }

  async assertNoLeader(): Promise<void> {
    await pause(this.cluster.world, 20_000)
    assert.ok(!(await this.cluster.until(minuteMs, () => this.cluster.leader !== undefined)))
  }
}

function history(name: string, play: (swarm: Swarm) => Promise<void>, seedList = seeds(1, 5)): void {
  test(name, async () => {
    for (const seed of seedList) {
      const { failure } = await simulateHistory(seed, (cluster) => play(new Swarm(cluster)))
      assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
    }
  })
}

/** Plays a history that begins with two managers and the bucket's vote. */
function withVote(name: string, play: (swarm: Swarm) => Promise<void>, seedList?: readonly number[]): void {
  const start = async (swarm: Swarm) => {
    await swarm.start(2)
    await swarm.label(true)
    await swarm.untilVote('ready', 1)
    await play(swarm)
  }
  history(name, start, seedList)
}

history('the label is refused unless the target is a bucket that honours If-Match', async (swarm) => {
  await swarm.start(2)
  const refuses = (reason: RegExp) => assert.rejects(swarm.label(true), reason)
  swarm.s3.ignoresConditions = true
  await refuses(/cannot set skep.witness=bucket: the bucket ignores If-Match/)
  assert.equal(swarm.s3.objects.size, 0)
  swarm.s3.isAway = true
  await refuses(/took longer/)
  await swarm.setTarget({ ...target, credentials: '' })
  await refuses(/have no AWS_ACCESS_KEY_ID/)
  await swarm.setTarget({ ...target, url: '/backups', credentials: '' })
  await refuses(/not an S3 bucket/)
  await swarm.setTarget(undefined)
  await refuses(/has no backup target/)
  assert.equal(countManagers(swarm.manager).bucketVote, undefined)
})

history('the label is refused beside a witness on a third machine', async (swarm) => {
  await swarm.start(2)
  await swarm.operator.join(build, 'witness')
  await swarm.until('the witness', () => swarm.manager.view.nodes.size === 3)
  await assert.rejects(swarm.label(true), /this swarm has a witness/)
})

withVote('either server can be lost, and the object has no secret', async (swarm) => {
  await swarm.surviveLossOf(swarm.leader)
  await swarm.surviveLossOf(swarm.follower)
  const [path, text] = swarm.object
  assert.match(path, /^\/backups\/witness\/\w+$/)
  assert.match(
    text,
    /^\{"counter":\d+,"term":\d+,("votedFor":"\w+",)?"lastTerm":\d+,"lastIndex":\d+\}\n\w{64}\n$/,
  )
  assert.doesNotMatch(JSON.stringify(swarm.s3.requests), /very-secret|SWMKEY/)
})

withVote('after a blackout, the server with the latest changes leads alone', async (swarm) => {
  const { leader, follower } = swarm
  follower.losePower()
  await swarm.write()
  leader.losePower()
  await swarm.cluster.start(follower)
  await swarm.assertNoLeader()
  follower.losePower()
  await swarm.cluster.start(leader)
  await swarm.until('a leader', () => true, 10_000)
  await swarm.write()
})

withVote(
  'an idle swarm makes fewer than 2,000 requests a day',
  async (swarm) => {
    const { requests } = swarm.s3
    const before = requests.length
    await swarm.write()
    const { version } = swarm.manager.view.configs.list()[0] ?? assert.fail()
    await pause(swarm.cluster.world, 62 * minuteMs)
    const made = requests.slice(before)
    assert.ok(made.length * 24 < 2000, `${made.length} requests`)
    assert.equal(made.filter(({ method }) => method === 'PUT').length, 10)
    // So a copy of a server from before that hour gets no vote.
    assert.ok(Number(/"lastIndex":(\d+)/.exec(swarm.object[1])?.[1]) >= version)
  },
  seeds(1, 1),
)

withVote(
  'two servers go on while the bucket is away, and report that they have no spare vote',
  async (swarm) => {
    const { leader } = swarm
    swarm.s3.isAway = true
    await swarm.untilVote('failing', 0)
    assert.match(
      swarm.problem?.text ?? '',
      /^the managers have no spare vote, because host. cannot use the bucket/,
    )
    await swarm.write()
    assert.equal(swarm.leader, leader)
    swarm.s3.isAway = false
    await swarm.untilVote('ready', 1)
    assert.equal(swarm.problem, undefined)
  },
)

withVote('the status names a follower that alone cannot reach the bucket', async (swarm) => {
  swarm.blocked.add(swarm.follower)
  await swarm.untilVote('failing', 0)
  assert.ok(swarm.problem?.text.includes(`${swarm.follower.name} cannot use the bucket`))
})

withVote(
  'a bucket that begins to ignore If-Match loses its vote',
  async (swarm) => {
    swarm.s3.ignoresConditions = true
    await swarm.until('the problem', () => swarm.problem !== undefined, 65 * minuteMs, 5000)
    assert.match(swarm.problem?.text ?? '', /ignores If-Match/)
    await pause(swarm.cluster.world, 3 * minuteMs)
    swarm.leader.losePower()
    await swarm.assertNoLeader()
  },
  seeds(1, 1),
)

withVote(
  'an idle leader stays the leader if its follower reaches only the bucket',
  async (swarm) => {
    const { cluster, leader, follower } = swarm
    await pause(cluster.world, minuteMs)
    faults['isolation']?.(cluster, follower)
    assert.ok(
      !(await cluster.until(
        minuteMs,
        () => cluster.leader !== leader || follower.manager?.isLeading === true,
      )),
    )
  },
  seeds(4, 20),
)

withVote('a survivor whose bucket refuses writes does not claim to lead', async (swarm) => {
  swarm.s3.refusesWrites = true
  swarm.follower.losePower()
  await swarm.assertNoLeader()
  swarm.s3.refusesWrites = false
  await swarm.until('a leader', () => true)
  await swarm.write()
})

withVote('the swarm wins the vote back from a copy of a server that has taken it', async (swarm) => {
  const [path, text] = swarm.object
  const location = { id: basename(path), key: getWitnessAccess(target, 0).key }
  const { counter } = decodeContent(location, text) ?? assert.fail()
  const state = { term: 9, votedFor: 'copy', lastTerm: 9, lastIndex: 1000 }
  swarm.s3.objects.set(path, encodeContent(location, { counter: counter + 5, state }))
  await pause(swarm.cluster.world, 3 * minuteMs)
  await swarm.surviveLossOf(swarm.follower)
})

/** Lets each key take one write a second, as Cloudflare's R2 does. */
function limitWrites({ s3, cluster }: Swarm): void {
  const writtenAtMs = new Map<string, number>()
  s3.intercept = ({ method, url }, handle) => {
    if (method === 'GET') return handle()
    const { nowMs } = cluster.world.clock
    if (nowMs < (writtenAtMs.get(url) ?? -Infinity) + 1000)
      return Promise.resolve(s3Error(429, 'TooManyRequests'))
    writtenAtMs.set(url, nowMs)
    return handle()
  }
}

const oddButSafe: Readonly<Record<string, (swarm: Swarm) => void>> = {
  'refuses the quotes of an ETag': ({ s3 }) => void (s3.toCondition = (etag) => etag.slice(1, -1)),
  'takes one write a second': limitWrites,
  'has versioning': ({ s3 }) => void (s3.versioning = 'Enabled'),
  'has suspended its versioning': ({ s3 }) => void (s3.versioning = 'Suspended'),
  'has versioning, and does not say so': ({ s3 }) =>
    void Object.assign(s3, { versioning: 'Enabled', tellsVersioning: false }),
  'is nearly too slow': ({ s3, cluster }) =>
    void (s3.travel = () => pause(cluster.world, storeTimeoutMs / 2 - 10)),
  'fails each fifth request, before or after its effect': ({ s3, cluster: { world } }) => {
    s3.intercept = async (_request, handle) => {
      if (!world.chance.perMille(200)) return handle()
      if (world.chance.perMille(500)) await handle()
      return s3Error(world.chance.pick([429, 500, 503]), 'SlowDown')
    }
  },
}

for (const [name, change] of Object.entries(oddButSafe)) {
  history(`a bucket that ${name} votes, also right after a blackout`, async (swarm) => {
    await swarm.start(2)
    change(swarm)
    await swarm.label(true)
    await swarm.untilVote('ready', 1)
    await swarm.surviveLossOf(swarm.leader, 15_000)
    const { cluster, leader } = swarm
    for (const machine of cluster.machines) machine.losePower()
    await cluster.start(leader)
    await swarm.until('a leader', () => true, 22_000)
  })
}

history('a bucket that refuses the quotes, and ignores an ETag without them, is refused', async (swarm) => {
  await swarm.start(2)
  swarm.s3.ignoresConditions = true
  swarm.s3.intercept = ({ headers }, handle) =>
    headers['If-Match']?.startsWith('"') ? Promise.resolve(s3Error(412, 'PreconditionFailed')) : handle()
  await assert.rejects(swarm.label(true), /ignores If-Match/)
})

withVote('a survivor is elected although the response to each write is lost once', async (swarm) => {
  const seen = new Set<string | undefined>()
  swarm.s3.intercept = async ({ method, body }, handle) => {
    const response = await handle()
    if (method !== 'PUT' || seen.has(body)) return response
    seen.add(body)
    throw new Error('read ECONNRESET')
  }
  await swarm.surviveLossOf(swarm.leader)
})

withVote('a safe bucket keeps its vote when versioning begins, and when it is suspended', async (swarm) => {
  for (const versioning of ['Enabled', 'Suspended'] as const) {
    swarm.s3.versioning = versioning
    await swarm.surviveLossOf(swarm.leader)
    await swarm.untilVote('ready', 1)
  }
})

/** Turns versioning on in a bucket that then checks conditions without a lock. */
function makeRacy({ s3, cluster }: Swarm): void {
  s3.versioning = 'Enabled'
  s3.unlockedGap = () => pause(cluster.world, 1500)
}

for (const tellsVersioning of [true, false]) {
  const key = tellsVersioning ? 'may ask' : 'may not ask'
  withVote(
    `versioning that breaks the lock elects nobody between two checks, if the key ${key}`,
    async (swarm) => {
      const { cluster, follower } = swarm
      swarm.s3.tellsVersioning = tellsVersioning
      makeRacy(swarm)
      const heal = faults['isolation']?.(cluster, follower)
      const hasVote = () => follower.manager?.isLeading === true
      const write = cluster.attempt('write', () =>
        swarm.write().then(() => assert.fail('the write was committed')),
      )
      assert.ok(!(await cluster.until(minuteMs, hasVote)))
      await write
      assert.equal(cluster.leader, undefined)
      await heal?.()
      await swarm.untilVote('lost', 0)
    },
  )

  withVote(
    `the next race finds that versioning, if the key ${key}, and a bucket of its own ends the problem`,
    async (swarm) => {
      const { cluster, s3 } = swarm
      s3.tellsVersioning = tellsVersioning
      makeRacy(swarm)
      // A start makes the race due.
      const restart = async () => {
        for (const machine of cluster.machines) machine.losePower()
        await Promise.all(cluster.machines.map((machine) => cluster.start(machine)))
        await pause(cluster.world, 3 * minuteMs)
      }
      await restart()
      assert.match(swarm.problem?.text ?? '', /accepts several writes/)

      // Neither luck nor a restart gives the vote back.
      s3.unlockedGap = undefined
      await restart()
      await swarm.untilVote('lost', 0)

      await swarm.updateLabels({ 'skep.witness': 's3:https://s3/votes' })
      assert.equal(countManagers(swarm.manager).spare, 0)
      await swarm.untilVote('ready', 1)
      await swarm.until('the deletion', () => swarm.objects.length === 1)
      assert.match(swarm.object[0], /^\/votes\/witness\/\w+$/)
      await swarm.surviveLossOf(swarm.leader)
    },
    seeds(1, 1),
  )
}

withVote('a survivor does not move the vote that it needs', async (swarm) => {
  swarm.leader.losePower()
  await swarm.untilVote('ready', 0)
  await assert.rejects(
    swarm.updateLabels({ 'skep.witness': 's3:https://s3/votes' }),
    /cannot change .* no quorum/,
  )
})

withVote('a bucket that answers only after long retries gives no spare vote', async (swarm) => {
  const refused = new Set<string>()
  swarm.s3.intercept = ({ url }, handle) => {
    if (refused.has(url)) return handle()
    refused.add(url)
    return Promise.resolve({ ...s3Error(503, 'SlowDown'), headers: { 'retry-after': '4' } })
  }
  await swarm.untilVote('failing', 0)
  assert.match(swarm.problem?.text ?? '', /with their retries/)
})

withVote("a survivor is elected although the disk has no room for the vote's file", async (swarm) => {
  const { follower } = swarm
  follower.disk.hasRoomOnlyInDatabases = true
  await swarm.surviveLossOf(swarm.leader)
})

const damages: Readonly<Record<string, [RegExp, (earlier: string, current: string) => string | undefined]>> =
  {
    deleted: [/is missing/, () => undefined],
    forged: [/wrong signature/, (_, current) => current.replace(/"lastIndex":\d+/, '"lastIndex":0')],
    'restored from an earlier version': [/earlier version/, (earlier) => earlier],
  }

for (const [name, [text, damage]] of Object.entries(damages)) {
  withVote(`an object that was ${name} gives no vote, until a person replaces the witness`, async (swarm) => {
    const { cluster, s3 } = swarm
    const [, earlier] = swarm.object
    await swarm.surviveLossOf(swarm.leader)
    const { leader, follower } = swarm
    // The counter must survive a restart.
    for (const machine of cluster.machines) machine.losePower()
    const [path, current] = swarm.object
    const damaged = damage(earlier, current)
    if (damaged === undefined) s3.objects.delete(path)
    else s3.objects.set(path, damaged)
    await cluster.start(leader)
    await swarm.assertNoLeader()

    await cluster.start(follower)
    await swarm.untilVote('lost', 0)
    assert.match(swarm.problem?.text ?? '', text)
    assert.deepEqual(swarm.problem?.remedies[0]?.command, ['skep', 'label', 'skep.witness=bucket'])
    assert.equal(s3.objects.get(path), damaged)

    await swarm.label(false)
    await swarm.untilVote(undefined, 0)
    await swarm.label(true)
    await swarm.untilVote('ready', 1)
    assert.ok(!s3.objects.has(path))
    await swarm.surviveLossOf(swarm.leader)
  })
}

/** Lets the leader write while the follower is off, and then restores the object to the last version that both saw. */
async function restoreBehindFollower(swarm: Swarm) {
  const { leader, follower } = swarm
  const [path, earlier] = swarm.object
  follower.losePower()
  await swarm.write()
  // The second write puts the commit of the first on the leader's disk.
  await swarm.write()
  leader.losePower()
  swarm.s3.objects.set(path, earlier)
  return { leader, follower }
}

withVote(
  'a restored object does not elect a server that has missed writes, if the other one answers',
  async (swarm) => {
    const { leader, follower } = await restoreBehindFollower(swarm)
    await Promise.all([leader, follower].map((machine) => swarm.cluster.start(machine)))
    await swarm.untilVote('lost', 0)
    assert.equal(swarm.leader, leader)
    assert.equal(swarm.manager.view.configs.size, 2)
  },
  seeds(6),
)

withVote(
  'if a restored object has cost writes, the server that has them is reported until it rejoins',
  async (swarm) => {
    const { cluster } = swarm
    const { leader, follower } = await restoreBehindFollower(swarm)
    await cluster.start(follower)
    await swarm.until('a leader', () => true)
    // From here on, the two logs differ, which the observers would report.
    cluster.observers.length = 0
    await swarm.write()
    await cluster.start(leader)
    await pause(cluster.world, minuteMs)
    assert.ok(cluster.problems().some(({ kind }) => kind === 'manager-unreachable'))
    await assert.rejects(leader.manager?.readBarrier() ?? assert.fail(), /does not have a leader/)

    await swarm.setRole(leader, 'worker')
    await swarm.until('a worker', () => leader.manager === undefined)
    await swarm.setRole(leader, 'manager')
    await swarm.untilVote('ready', 1)
  },
)

history('the bucket votes exactly while the swarm has two managers', async (swarm) => {
  await swarm.start(1)
  await swarm.label(true)
  await swarm.untilVote('unused', 0)
  await swarm.operator.join(build, 'manager')
  await swarm.untilVote('ready', 1)

  await swarm.operator.join(build, 'manager')
  await swarm.untilVote('unused', 1)
  await swarm.until('the deletion', () => swarm.s3.objects.size === 0)
  assert.equal(swarm.manager.members.bucketWitnessId, undefined)

  await swarm.setRole(swarm.cluster.machines[2] ?? assert.fail(), 'worker')
  await swarm.untilVote('ready', 1)
  await swarm.surviveLossOf(swarm.leader)
})

withVote('a demotion while the bucket is away leaves a manager that works', async (swarm) => {
  swarm.s3.isAway = true
  await swarm.setRole(swarm.follower, 'worker')
  await swarm.untilVote('unused', 0)
  await swarm.write()
})

withVote('the survivor keeps the vote that it needs, until the lost server is demoted', async (swarm) => {
  const { leader } = swarm
  leader.losePower()
  await swarm.untilVote('ready', 0)
  await assert.rejects(swarm.label(false), /no quorum without the bucket's vote/)
  await swarm.setRole(leader, 'worker')
  await swarm.untilVote('unused', 0)
  swarm.s3.isAway = true
  await swarm.write()
})

for (const fault of ['power loss', 'kill']) {
  withVote(`the vote stays if the label is removed right after the follower's ${fault}`, async (swarm) => {
    const repair = faults[fault]?.(swarm.cluster, swarm.follower)
    await swarm.cluster.attempt('remove the label', () => swarm.label(false))
    await pause(swarm.cluster.world, 10_000)
    await swarm.write()
    await repair?.()
  })
}

withVote('a new server can join the survivor before the lost one is demoted', async (swarm) => {
  const { leader } = swarm
  leader.losePower()
  await swarm.untilVote('ready', 0)
  assert.ok(await swarm.operator.join(build, 'manager'))
  await swarm.setRole(leader, 'worker')
  await swarm.untilVote('ready', 1)
  await swarm.surviveLossOf(swarm.leader)
})

withVote('the target cannot move, but can get new credentials and a new key', async (swarm) => {
  for (const moved of [
    undefined,
    { ...target, url: 's3:https://s3/other' },
    { ...target, key: createKey(2) },
  ])
    await assert.rejects(swarm.setTarget(moved), /witness depends on this backup target/)

  const renewed = { ...target, credentials: fakeS3Credentials.replace('=id', '=new') }
  for (const unusable of [renewed, { ...target, credentials: '' }])
    await assert.rejects(swarm.setTarget(unusable), /does not work with these credentials/)
  swarm.s3.accessKeyIds = ['id', 'new']
  await swarm.setTarget(renewed)
  await swarm.write()
  swarm.s3.accessKeyIds = ['new']
  await swarm.surviveLossOf(swarm.leader)

  // The old key still signs the votes while a server is down.
  const { follower } = swarm
  const [path] = swarm.object
  follower.losePower()
  await swarm.write()
  await swarm.setTarget(withNewKey(renewed, createKey(2)))
  await pause(swarm.cluster.world, minuteMs)
  await swarm.write()
  await swarm.cluster.start(follower)
  await swarm.until('a new witness', () => !swarm.s3.objects.has(path))
  await swarm.untilVote('ready', 1)
  assert.match(swarm.object[0], /^\/backups\/key-\w+\/witness\//)
  await swarm.surviveLossOf(swarm.leader)
})

withVote('a client that sends no labels does not take the vote away', async (swarm) => {
  await swarm.updateLabels(undefined)
  assert.deepEqual(requireCluster(swarm.manager.view).spec.Labels, { 'skep.witness': 'bucket' })
})

withVote('after a recovery, the other manager cannot lead the old swarm with the bucket', async (swarm) => {
  const { cluster, leader, follower } = swarm
  swarm.blocked.add(leader)
  follower.losePower()
  await swarm.assertNoLeader()
  await leader.node?.recover({ force: true, listenAddr: '', advertiseAddr: '' })
  await swarm.untilVote('unused', 0)
  await pause(cluster.world, 5 * minuteMs)
  swarm.blocked.clear()
  await pause(cluster.world, minuteMs)
  leader.losePower()
  await cluster.start(follower)
  await swarm.assertNoLeader()
})

const thirdVotes: Readonly<Record<string, (swarm: Swarm) => Promise<unknown>>> = {
  'the bucket': (swarm) => swarm.label(true),
  'a witness': (swarm) => swarm.operator.join(build, 'witness'),
}

for (const [voter, addVote] of Object.entries(thirdVotes)) {
  history(`with ${voter}, the status counts a spare vote only while the swarm has one`, async (swarm) => {
    const { cluster, operator } = swarm
    await swarm.start(2)
    await addVote(swarm)
    await swarm.until('a spare vote', () => countManagers(swarm.manager).spare === 1)
    const { leader, follower } = swarm

    follower.disk.delayMs = 20
    let isWriting = true
    const keepWriting = async () => {
      for (let count = 0; count < 10; count++) await operator.write()
    }
    void Promise.all([keepWriting(), keepWriting()]).then(() => (isWriting = false))
    const flickers = () => countManagers(swarm.manager).spare !== 1
    await cluster.until(minuteMs, () => flickers() || !isWriting, 1)
    assert.ok(!flickers(), 'a healthy swarm has lost its spare vote')

    // The follower misses a write, and responds again before it has that write on its disk.
    follower.kill()
    follower.disk.delayMs = 200
    await swarm.write()
    assert.equal(countManagers(swarm.manager).spare, 0)
    void cluster.start(follower)
    await swarm.loseLeaderOnceSpare()
    assert.notEqual(swarm.leader, leader)
  })
}

withVote(
  'random faults of the servers and the bucket lose no acknowledged write',
  async (swarm) => {
    const { cluster, operator } = swarm
    const { chance } = cluster.world
    for (let round = 0; round < 12; round++) {
      const repair = chance.pick(Object.values(faults))(cluster, chance.pick(cluster.machines))
      if (chance.perMille(200)) swarm.blocked.add(chance.pick(cluster.machines))
      for (let step = chance.between(2, 20); step > 0; step--) {
        void operator.write()
        await pause(cluster.world, 500)
      }
      await repair()
      swarm.blocked.clear()
    }
    await swarm.untilVote('ready', 1)
    await operator.write()
    await swarm.loseLeaderOnceSpare()
  },
  seeds(2, 40),
)
