// Deployers and workers choose the names in a problem. None of them may choose the command that cures it.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { formatProblemLines } from '../../../src/cli/status/text.js'
import { ensureCopy } from '../../../src/manager/data/copies.js'
import { addRemedyRoles, findProblems } from '../../../src/manager/problems/index.js'
import type { Problem } from '../../../src/manager/problems/problem.js'
import { remedyKinds, type RemedyKind, problemKinds } from '../../../src/model/problems/problem-kinds.js'
import type { DataWait, Node, Service, Task, TaskStatus, VolumeMove } from '../../../src/model/objects.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import type { Tx } from '../../../src/store/transaction.js'
import { aCluster, aNode, aRecordedMount, aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { commandLinesIn, hostileNames, paste } from '../../lib/clients/paste.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { managerParts } from '../../lib/features.js'

/** Writes a swarm that has every kind of problem, with `name` in each of its names, paths and errors. */
function writeTroubles(tx: Tx, name: string): void {
  const addNode = (id: string, fields: Partial<Node> = {}) => {
    tx.create('nodes', newObject(aNode({ id, description: { Hostname: name + id }, ...fields })))
    return { nodeId: id, hostname: name + id }
  }
  const pathOf = (id: string) => ({ type: 'bind', source: `/${name}${id}` }) as const
  /** Adds a service. If `dataNode` is set, it has data there. */
  const addService = (id: string, spec: ServiceSpec, dataNode?: string, fields: Partial<Service> = {}) => {
    const [Name, target] = [name + id, `/${name}`]
    const Mounts = dataNode === undefined ? [] : [{ Type: 'bind', Source: pathOf(id).source, Target: target }]
    const whole = {
      Name,
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: { ContainerSpec: { Image: `${name}@sha256:1`, Mounts } },
      ...spec,
      Labels: { 'skep.data': 'all', 'com.docker.stack.namespace': name, ...spec.Labels },
    }
    tx.create('services', newObject(aService({ id, spec: whole, ...fields })))
    if (dataNode === undefined) return
    const mountedBy = [{ ...aRecordedMount(Name), serviceId: id, target }]
    tx.update('localVolumes', ensureCopy(tx, pathOf(id), dataNode).id, { users: [`${Name}.1`], mountedBy })
  }
  const one = { Mode: { Replicated: { Replicas: 1 } } }
  const addTask = (id: string, status: Partial<TaskStatus>, fields: Partial<Task> = { nodeId: 'up' }) => {
    const { spec, specVersion } = tx.services.get(id) ?? assert.fail()
    const task = aTask({
      id,
      serviceId: id,
      slot: 1,
      spec: spec.TaskTemplate ?? {},
      specVersion,
      serviceAnnotations: { name: name + id, labels: spec.Labels ?? {} },
      status: { state: TaskState.Running, timestampMs: 0, message: name, ...status },
      ...fields,
    })
    tx.create('tasks', newObject(task))
  }

  const up = addNode('up', {
    dataPath: { addr: '10.0.0.1', faults: [{ text: name }] },
    conditions: [
      { text: name, isFault: true, port: '80/tcp' },
      { text: name, isFault: true },
    ],
  })
  const down = addNode('down', { status: { state: 'down', message: name, addr: '' } })
  addNode('manager', { role: 'manager' })
  addNode('reachable', { role: 'manager', spec: { Role: 'manager' } })
  addNode('clear', { dataPath: { addr: '10.0.0.2' } })
  addNode('simulated', { dataPath: { addr: '', simulated: true } })
  addNode('full', { diskPressure: { level: 'full', path: name, resource: 'bytes', total: 1e9 } })
  const cluster = aCluster({
    backupTarget: { url: name, credentials: '', key: '', image: name },
    notify: { url: 'https://chat.test', count: 0, announced: [], error: name },
    keyRotation: { startedAtMs: 0, step: 'swarm' },
    spec: { Labels: { 'skep.encrypt': 'on', 'skep.witness': 'bucket' } },
    bucketWitness: { id: 'w', generation: 0, checks: [{ nodeId: 'reachable', error: name }] },
    loopErrors: ['wait', 'up', name].map((key) => ({ loop: name, key, error: name })),
  })
  tx.create('clusters', newObject(cluster))

  const [volume, hostnames, taskName] = [pathOf('wait'), [name], name]
  const copy = { ...volume, ...up }
  const waits: { readonly [Kind in DataWait['kind']]: readonly (DataWait & { kind: Kind })[] } = {
    locked: [{ kind: 'locked', volume, lock: { kind: 'undo', ownerId: 'm', target: name, obstacle: name } }],
    leased: [{ kind: 'leased', copy }],
    unrecorded: [{ kind: 'unrecorded', taskName }],
    unsearched: [{ kind: 'unsearched', volume, hostnames }],
    ambiguous: [{ kind: 'ambiguous', volume, hostnames }],
    duplicate: [{ kind: 'duplicate', volume, serviceName: `${name}idle` }],
    unconfirmed: [
      { kind: 'unconfirmed', copy },
      { kind: 'unconfirmed', copy, newerOn: down },
    ],
    apart: [
      { kind: 'apart', stays: copy, moves: { ...volume, ...down } },
      { kind: 'apart', stays: copy, moves: { type: 'volume', source: name, ...down }, oldSinceMs: 0 },
    ],
    down: [{ kind: 'down', copy }],
    removed: [{ kind: 'removed', copy, sameHostnameNodeId: 'up' }],
    disconnected: [{ kind: 'disconnected', copy }],
    drained: [{ kind: 'drained', copy }],
    paused: [{ kind: 'paused', copy }],
    unfit: [{ kind: 'unfit', copy, reasons: [name] }],
    occupied: [{ kind: 'occupied', copy, taskName }],
  }
  for (const [at, dataWait] of Object.values<readonly DataWait[]>(waits).flat().entries()) {
    addService(`wait${at}`, one, 'up')
    addTask(`wait${at}`, { state: TaskState.Pending, err: name, dataWait }, {})
  }
  addService('unplaced', { ...one, Labels: { 'skep.http': 'b.test:80' } })
  addTask('unplaced', { state: TaskState.Pending, err: name }, {})
  addService('faulty', one, 'up')
  addTask('faulty', { state: TaskState.Preparing, err: name, data: { fault: { index: 0 } } })
  addService('shared', one, 'up')
  addTask('shared', { data: { fault: { index: 0, writer: name } } })
  addService('idle', { Labels: { 'skep.backup': '@daily', 'skep.backup.mode': 'live' } }, 'down')
  addService('dropped', { TaskTemplate: {} }, 'up')
  addService('built', { Labels: { 'skep.image': 'local' } })

  const job = { repository: name, volumes: [pathOf('idle').source], scheduledAfterMs: 0 }
  tx.create('backups', {
    ...job,
    id: `${name}idle.1`,
    failure: { error: name, count: 1 },
  })
  addService(
    'stranded',
    { ...one, Labels: { 'skep.backup': '@daily', 'skep.backup.mode': 'pause', 'skep.failover': '1m' } },
    'down',
  )
  tx.create('backups', { ...job, id: `${name}stranded.1`, volumes: [], failoverObstacle: name })
  addService('paired', { Labels: { 'skep.standby': 'postgres' }, Mode: { Replicated: { Replicas: 2 } } })
  const notes = [{ slot: 2, fault: name, keptPath: '/data/pgsql_tmp.skep/kept' }] as const
  tx.create('standbyPairs', {
    id: `${name}paired`,
    epoch: 1,
    generation: 1,
    primarySlot: 1,
    sync: 'off',
    notes,
  })
  addService('drilled', { Labels: { 'skep.drill.check': name } })
  tx.create('drills', { id: name, scheduledAfterMs: 0, failure: { atMs: 0, error: name, lastLines: [] } })
  const status = { state: 'running', step: 'waiting', message: '', obstacle: name } as const
  tx.create('operations', { id: 'set', kind: 'restore-set', subject: name, childIds: [], status })
  const move = { from: up, to: down, replace: false, totalBytes: 0, copiedBytes: 0, error: name }
  for (const state of ['copying', 'failed', 'done'] satisfies VolumeMove['state'][]) {
    const volumes = [name + state]
    tx.create('volumeMoves', {
      ...move,
      id: state,
      state,
      volumes,
      placeholders: [],
      setAsideVolumes: [],
      isCleanedUp: false,
      ...(state === 'done' && {
        failover: true,
        restore: {
          snapshot: { repository: name, id: '', atMs: 0, bytes: 0 },
          sources: [],
          replica: `${name}idle.1`,
          names: volumes,
        },
      }),
    })
  }
  for (const Availability of ['active', 'pause'] as const) {
    const spec = { Name: name + Availability, Labels: {}, Driver: { Name: name, Options: {} }, Availability }
    tx.create('volumes', {
      id: Availability,
      spec,
      error: name,
      unconfirmed: [{ nodeId: 'down', error: name }],
    })
  }

  const cronJob = { Mode: { ReplicatedJob: {} }, Labels: { 'skep.cron': '@daily' } }
  const cron = { handled: [], skipped: { scheduledMs: 0, cause: 'overlap', afterIteration: 1 } } as const
  addService('skipped', cronJob, undefined, { cron })
  addService('hung', cronJob, undefined, {
    cron: { ...cron, run: { iteration: 1, startedAtMs: 0, startedAtClusterMs: 0 } },
  })

  const endpoint = { spec: {}, ports: [{ PublishedPort: 80 }], virtualIPs: [] }
  addService('proxy', { ...one, Labels: { 'skep.http.proxy': 'true' } }, undefined, { endpoint })
  addTask('proxy', { portWait: { kind: 'timed-out' } })
  addService('site', { Labels: { 'skep.http': 'a.test:80', 'skep.http.tls': 'secret:gone' } })
  for (const state of ['running', 'failed'] as const) {
    const stack = name + state
    addService(state, {
      Mode: { Replicated: { Replicas: 0 } },
      Labels: { 'com.docker.stack.namespace': stack },
    })
    const cause = { kind: 'site', serviceName: stack, text: name } as const
    const attempt = {
      state,
      id: `${state}.2.a`,
      cause,
      startedAtUnixMs: 0,
      startedAtMs: 0,
      services: [{ name: stack, isChanged: true }],
      pruned: [],
      lastGood: 1,
    }
    const entry = { stack, setAtMs: 0, networks: [], services: [], dependencies: [] }
    tx.create('deployments', { ...entry, id: `${state}.1`, number: 1 })
    tx.create('deployments', { ...entry, id: `${state}.2`, number: 2, attempt })
  }
  addService('broken', {}, 'up', { outage: { sinceMs: 0, response: { url: name, status: 500 } } })
  tx.update('localVolumes', ensureCopy(tx, pathOf('broken'), 'up').id, {
    failedInit: { taskId: 'proxy', replica: name },
  })
  addService('unsaved', { Labels: {} }, 'up')
  tx.create('backups', { ...job, id: `${name}unsaved.1` })
}

async function storeWith(name: string, hasStacks = true) {
  const store = instantStore(new SimulatedEnv())
  await store.update((tx) => {
    writeTroubles(tx, name)
    for (const { id, spec } of hasStacks ? [] : tx.services.list())
      tx.update('services', id, { spec: { ...spec, Labels: {} } })
  })
  return store
}

async function problemsWith(name: string): Promise<readonly Problem[]> {
  const store = await storeWith(name)
  const managerStatus = ({ id }: Node) => ({ reachability: id === 'reachable' ? id : 'unreachable' })
  const facts = { parts: managerParts, view: store.view, nowMs: 0, unixMs: 0, managerStatus }
  const [noLeader = assert.fail()] = findProblems({ ...facts, hasLeader: false }).open
  return [noLeader, ...findProblems({ ...facts, hasLeader: true }).open]
}

/** A name that needs no quotes. It is no plain hostname, so commands name the nodes by ID, as for a hostile name. */
const mark = 'name+'

const listRemedies = (problems: readonly Problem[]) => problems.flatMap(({ remedies }) => remedies)
const sorted = (commands: readonly (readonly string[])[]) =>
  commands.map((words) => JSON.stringify(words)).sort()

test('the swarm of these tests has every kind of problem', async () => {
  assert.deepEqual([...new Set((await problemsWith(mark)).map(({ kind }) => kind))], problemKinds)
})

const commandsOfKinds: Readonly<Record<RemedyKind, RegExp>> = {
  logs: /^skep logs /,
  history: /^skep history /,
  inspect: /^skep (explain|ps) /,
  'service-update': /^docker service update /,
  'service-rollback': /^docker service rollback /,
  'stack-rollback': /^skep rollback /,
  run: /^skep run (?!--replace)/,
  backup: /^skep backup now /,
  restore: /^skep (volume restore|host rm --lost) /,
}

test('each remedy has the kind of its command', async () => {
  for (const { kind, command = [] } of listRemedies(await problemsWith(mark))) {
    const line = command.join(' ')
    assert.equal(
      kind,
      remedyKinds.find((other) => commandsOfKinds[other].test(line)),
      line,
    )
  }
})

test('each remedy says which role can follow it', async () => {
  async function listRoles(hasStacks: boolean) {
    const { view } = await storeWith(mark, hasStacks)
    const remedies = listRemedies((await problemsWith(mark)).map((problem) => addRemedyRoles(view, problem)))
    return (start: string) => [
      ...new Set(
        remedies
          .filter(({ text, command }) => (command?.join(' ') ?? text).startsWith(start))
          .map(({ role }) => role),
      ),
    ]
  }
  const rolesOf = await listRoles(true)
  for (const start of ['docker node update', 'skep volume restore', 'skep backup now', 'Start ', 'Bring '])
    assert.deepEqual(rolesOf(start), ['admin'], start)
  for (const start of ['skep logs', 'Wait until']) assert.deepEqual(rolesOf(start), [undefined], start)
  assert.deepEqual(rolesOf('skep run'), ['deploy'])
  assert.deepEqual(
    (await listRoles(false))('skep run'),
    ['admin'],
    'no deployer has a service without a stack',
  )
})

test('docs/reference/problems.md describes every kind of problem', () => {
  const page = readFileSync('docs/reference/problems.md', 'utf8')
  assert.deepEqual(
    problemKinds.filter((kind) => !page.includes(`\`${kind}\``)),
    [],
  )
})

for (const name of hostileNames) {
  test(`each command keeps its arguments with the name ${JSON.stringify(name)}`, async () => {
    const [plain, hostile] = [await problemsWith(mark), await problemsWith(name)]
    const renamed = (command: readonly string[]) => command.map((word) => word.split(mark).join(name))

    const lines = commandLinesIn(hostile.flatMap((problem) => formatProblemLines([problem])))
    const pasted = paste(lines).filter((words) => !words.includes('--acknowledge'))
    const intended = listRemedies(plain).flatMap(({ command }) => (command ? [renamed(command)] : []))
    assert.deepEqual(sorted(pasted), sorted(intended))

    // A command with a placeholder, or for another host, stands in the remedy's sentence.
    const inSentences = (problems: readonly Problem[], pattern: RegExp) =>
      paste(listRemedies(problems).flatMap(({ text }) => pattern.exec(text)?.[1] ?? []))
    const templates = inSentences(plain, /'([^']*name\+[^']*)'/).map(renamed)
    assert.deepEqual(sorted(inSentences(hostile, /“(.*)”/)), sorted(templates))
  })
}

test('no sentence of a remedy repeats a hostname or an error', async () => {
  const unquoted = listRemedies(await problemsWith('. Run this'))
    .map(({ text }) => text.replaceAll(/'[^']*'/g, ''))
    .filter((text) => text.includes('Run this'))
  assert.deepEqual(unquoted, [])
})

test('no remedy offers a label that would declare other mounts scratch', async () => {
  const labels = async (name: string) =>
    listRemedies(await problemsWith(name)).filter(({ command }) => command?.includes('--label-add'))
  assert.notDeepEqual(await labels('cache'), [])
  assert.deepEqual(await labels('cache,/data'), [])
  assert.deepEqual(await labels('cache,all'), [])
})
