// What happens to a swarm in a year. Each event ends with all hosts back, and leaves the checks to `settle`.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { cp, rm } from 'node:fs/promises'
import { skepPath } from '../../../lib/cluster/programs.js'
import { failoverEvents } from './failover-events.js'
import type { Lab, Place } from './lab.js'
import type { Server } from '../../../lib/hosts/server.js'
import { cacheDirectory, images, scripts, type Service, type Stack } from './stack.js'

/** What the seed has chosen for an event. */
export interface Scene {
  readonly lab: Lab
  readonly stack: Stack
  /** The stack's database or its application. */
  readonly service: Service
  /** The server that has the data of `service`. */
  readonly dataNode: Server
  readonly place: Place
  readonly pick: <T>(choices: readonly T[]) => T
}

export const events = {
  reboot: ({ lab, dataNode }) => reboot(lab, dataNode, () => dataNode.shutDown()),

  async 'power-loss'({ lab, dataNode }) {
    await reboot(lab, dataNode, () => dataNode.cutPower())
  },

  async 'power-loss-everywhere'({ lab }) {
    await Promise.all(lab.servers.map((server) => server.cutPower()))
    await Promise.all(lab.servers.map((server) => server.boot()))
  },

  async 'drain-and-reboot'({ lab, dataNode, pick }) {
    await lab.ok(`${pick(['skep drain', 'docker node update --availability drain'])} ${dataNode.name}`)
    await lab.until(`${dataNode.name} to be empty`, async () => (await dataNode.containers()).length === 0)
    await reboot(lab, dataNode, () => dataNode.shutDown())
    await lab.ok(`docker node update --availability active ${dataNode.name}`)
  },

  async 'drain-with-data'({ lab, dataNode, stack: { app }, pick }) {
    if (lab.findDataNode(app) === dataNode && pick([true, false])) {
      await moveByHand(lab, app, pick(lab.servers.filter((server) => server !== dataNode)))
      await lab.untilWrites(app)
    }
    await lab.ok(`skep drain --move-data --wait ${dataNode.name}`)
    assert.deepEqual(await dataNode.containers(), [])
    for (const { db } of lab.stacks) await lab.untilWrites(db)
    await lab.ok(`docker node update --availability active ${dataNode.name}`)
  },

  async 'slow-docker-restart'({ lab, dataNode }) {
    dataNode.isUp = false
    await dataNode.host.killEngine('SIGTERM')
    await untilStatusFails(lab)
    await dataNode.host.startEngine()
    dataNode.isUp = true
  },

  'kill-skepd': ({ dataNode }) => dataNode.skepd.restart('SIGKILL'),

  async partition({ lab, dataNode }) {
    dataNode.isUp = false
    dataNode.host.cut('both')
    await untilMissed(lab, dataNode)
    dataNode.host.heal()
    dataNode.isUp = true
  },

  async 'new-address'({ dataNode }) {
    await dataNode.shutDown()
    dataNode.address =
      dataNode.address === dataNode.host.address
        ? `10.201.0.10${dataNode.host.number}`
        : dataNode.host.address
    await dataNode.boot()
  },

  async 'leave-and-join'({ lab, dataNode }) {
    dataNode.isUp = false
    await changeRole(lab, dataNode, 'demote')
    await dataNode.docker.ok('swarm leave')
    await lab.ok(`docker node rm --force ${dataNode.name}`)
    await lab.join(dataNode)
    dataNode.isUp = true
  },

  async 'restore-snapshot'({ lab, dataNode }) {
    const residents = lab.services.filter(
      (one) => one.role !== 'backup' && lab.findDataNode(one) === dataNode,
    )
    const kept = residents.map(({ ledger }) => ledger.last?.n ?? 0)
    const restore = await dataNode.snapshot()
    // A snapshot passes for the newest data until the next marker. A new task renews the marker at once.
    await Promise.all(residents.map(({ name }) => lab.ok(`docker service update -q --force ${name}`)))
    for (const resident of residents) await lab.untilWrites(resident)
    await reboot(lab, dataNode, async () => {
      await dataNode.shutDown()
      restore()
      for (const [at, { ledger }] of residents.entries()) ledger.lose(kept[at] ?? 0)
    })
    // The manager has lost a part of its Raft log, so it needs a new one, as `docs/reference/backups.md` says.
    dataNode.isUp = false
    await lab.untilNodeIs('ready', dataNode)
    await changeRole(lab, dataNode, 'demote')
    await changeRole(lab, dataNode, 'promote')
    dataNode.isUp = true
  },

  async 'out-of-memory'(scene) {
    const { host } = scene.dataNode
    const id = await containerOf(scene)
    const pid = (await host.docker.ok(`inspect --format {{.State.Pid}} ${id}`)).trim()
    await scene.dataNode.sh(`echo 1000 >/proc/${pid}/oom_score_adj`)
    await host.docker.run(['exec', id, 'tail', '/dev/zero'])
  },

  async 'full-disk'({ lab, dataNode, service }) {
    dataNode.isUp = false
    await dataNode.sh('fallocate -l 2G /srv/filler || cat /dev/zero >/srv/rest || :')
    await lab.run(`docker service update --detach --force ${service.name}`)
    await untilStatusFails(lab)
    await dataNode.sh('rm /srv/filler /srv/rest')
    dataNode.isUp = true
  },

  'docker-stop': async (scene) =>
    void (await scene.dataNode.host.docker.ok(`stop ${await containerOf(scene)}`)),

  // Skep may remove the container between its stop and its start, which fails the command.
  'docker-restart': async (scene) =>
    void (await scene.dataNode.host.docker.run(['restart', await containerOf(scene)])),

  async 'docker-pause'(scene) {
    const [{ docker }, id] = [scene.dataNode.host, await containerOf(scene)]
    await docker.ok(`pause ${id}`)
    await untilStatusFails(scene.lab)
    await docker.ok(`unpause ${id}`)
  },

  'docker-rm': async (scene) =>
    void (await scene.dataNode.host.docker.ok(`rm -f ${await containerOf(scene)}`)),

  prune: ({ lab }) => prune(lab, lab.servers),

  'prune-volumes': ({ lab }) => prune(lab, lab.servers, '--volumes'),

  'scale-to-0': (scene) => whileScaledTo0(scene, () => Promise.resolve()),

  'prune-at-0': (scene) => whileScaledTo0(scene, () => prune(scene.lab, [scene.dataNode])),

  'prune-volumes-at-0': ({ lab, stack }) =>
    whileScaledTo0({ lab, service: stack.db }, () => prune(lab, [lab.findDataNode(stack.db)], '--volumes')),

  async deploy({ lab, stack, service, place }) {
    service.release++
    await lab.deploy(stack, place)
  },

  async 'deploy-twice-at-once'({ lab, stack, service, place }) {
    const deployments = [place, 'clone' as const].map((from) => {
      service.release++
      return lab.run(stack.command, stack, from)
    })
    await Promise.all(deployments)
  },

  async 'interrupted-deploy'({ lab, stack, service, place, pick }) {
    service.release++
    const command = stack.command.replace(/^skep/, `${process.execPath} ${skepPath}`)
    const seconds = pick(stack.tool === 'skep' ? [0.4, 0.6, 0.9, 1.5] : [0.05, 0.1, 0.2])
    await lab.run(`timeout --signal ${pick(['INT', 'KILL'])} ${seconds} ${command}`, stack, place)
  },

  async 'deploy-without-registry'({ lab, stack, service, place }) {
    await lab.registry.kill()
    service.release++
    await lab.deploy(stack, place)
    await lab.registry.startAgain()
    // Docker's CLI has dropped the digests, so the update may have paused on a failed pull.
    if (stack.tool === 'docker') await lab.deploy(stack, place)
  },

  /** `docker stack deploy` updates the database, as on Docker. So only `skep deploy` meets a new major version. */
  async 'moved-tag'({ lab, stack, place }) {
    const { docker } = lab.manager.host
    await docker.ok(`pull ${images.postgres}`)
    const id = (await docker.ok(`create ${images.postgres}`)).trim()
    const original = (await docker.ok(`inspect --format {{.Image}} ${id}`)).trim()
    const change = stack.tool === 'skep' ? 'PGDATA=/var/lib/postgresql/18/docker' : 'PG_MINOR=2'
    await docker.ok(`commit --change ENV\t${change} ${id} ${images.postgres}`)
    await docker.ok(`push ${images.postgres}`)
    stack.app.release++
    assert.equal((await lab.run(stack.command, stack, place)).code, 0)
    for (const line of [`tag ${original} ${images.postgres}`, `push ${images.postgres}`, `rm -v ${id}`])
      await docker.ok(line)
  },

  async 'remove-and-deploy'({ lab, stack, place }) {
    await remove(lab, stack)
    await lab.deploy(stack, place)
  },

  async 'rename-stack'({ lab, stack }) {
    await lab.ok(`docker stack rm ${stack.name}`)
    stack.name = renamed(stack.name)
    await lab.deploy(stack)
  },

  async 'rename-service'({ lab, stack, service, place }) {
    service.key = renamed(service.key)
    await lab.deploy(stack, place)
  },

  /** Only `skep deploy` can refuse this. For `docker stack deploy`, another volume in the file is the user's word. */
  async 'rename-volume'({ lab, place }) {
    const [stack] = lab.stacks
    const { source } = stack.db
    stack.db.source = renamed(source)
    const { code } = await lab.run(stack.command, stack, place)
    stack.db.source = source
    assert.equal(code, 1)
  },

  async 'leftover-compose'({ lab, stack, service, dataNode }) {
    await remove(lab, stack)
    const name = `${stack.name}-${service.key}-1`
    const labels = [`com.docker.compose.project=${stack.name}`, `ledger=${service.ledger.name}`]
    const flags = `--name ${name} -l ${labels.join(' -l ')} -e LEDGER=${service.ledger.name}`
    const run = `run -d --rm ${flags} -v ${service.source}:${service.target} ${service.image} sh -c`
    const started = await dataNode.host.docker.run([...run.split(' '), scripts[service.role]])
    assert.equal(started.code, 0, started.stderr)
    await lab.untilWrites(service)
    const { code, stderr } = await lab.run(stack.command, stack)
    if (stack.tool === 'docker') return untilStatusFails(lab)
    assert.equal(code, 1)
    assert.match(stderr, new RegExp(`docker (stop|compose).* ${name}`))
    await dataNode.docker.ok(`stop ${name}`)
    await lab.deploy(stack)
  },

  async 'move-volume'(scene) {
    const { service, line, target } = chooseMove(scene)
    await scene.lab.ok(line)
    if (service.role !== 'db') return
    await scene.lab.untilWrites(service)
    assert.equal(scene.lab.findDataNode(service), target)
  },

  async 'cancel-move'(scene) {
    const { lab } = scene
    const { service, line } = chooseMove(scene)
    const move = lab.run(line)
    if (service.role === 'db') await lab.untilStopped(service)
    await lab.run(`sleep ${scene.pick([0, 0.3, 0.8])}; skep volume move ${service.source} --cancel`)
    await move
  },

  /** The leader or the node dies at some point of a backup. The next backup must work. */
  async 'interrupted-backup'(scene) {
    const { lab, pick } = scene
    await scene.lab.labelForBackups(scene.service, 'stop')
    const backup = lab.run(`skep backup now ${scene.service.name}`)
    await lab.run(`sleep ${pick([1, 3, 5, 7])}`)
    await pick(lab.servers).skepd.restart('SIGKILL')
    await backup
    for (const server of lab.servers) await lab.untilNodeIs('ready', server)
    await lab.ok(`skep backup now ${scene.service.name}`)
  },

  /** Goes back to a backup, on any node. It must have every entry from before its start. */
  async 'restore-backup'(scene) {
    const { lab, service, pick } = scene
    await scene.lab.labelForBackups(scene.service, 'stop')
    const kept = service.ledger.last?.n ?? 0
    await lab.ok(`skep backup now ${service.name}`)
    await lab.untilWrites(service)
    service.ledger.lose(kept)
    service.ledger.acceptLoss()
    await lab.ok(`skep volume restore ${service.source} --node ${pick(lab.servers).name}`)
  },

  /** The disk loses the data of a stopped service. Its backup has all entries. */
  async 'restore-lost-data'(scene) {
    const { lab, service, dataNode } = scene
    await scene.lab.labelForBackups(scene.service, 'stop')
    await whileScaledTo0(scene, async () => {
      await lab.ok(`skep backup now ${service.name}`)
      await dataNode.sh(`find ${service.directory} -mindepth 1 -delete`)
      await lab.ok(`skep volume restore ${service.source}`)
    })
  },

  /** A panel restores its own backup of a database: into a new volume of the old name, on any node. */
  async 'replace-volume'({ lab, stack: { db }, pick }) {
    const [dataNode, target] = [lab.findDataNode(db), pick(lab.servers)]
    await whileScaledTo0({ lab, service: db }, async () => {
      const archive = `${dataNode.host.dir}/backup.tar`
      await dataNode.sh(`tar -C ${db.directory} -cf ${archive} .`)
      await lab.ok(`skep volume forget ${db.source}`)
      for (const server of new Set([dataNode, target])) await removeVolume(lab, server, db.source)
      await target.docker.ok(`volume create ${db.source}`)
      await target.sh(`tar -C ${db.directory} -xpf ${archive}`)
    })
  },

  async 'start-afresh'({ lab, stack, place }) {
    const { db } = stack
    await remove(lab, stack)
    await removeVolume(lab, lab.findDataNode(db), db.source)
    db.ledger.lose(0)
    db.ledger.acceptLoss()
    await lab.deploy(stack, place)
  },

  async 'clear-caches'({ lab, stack }) {
    const directories = `${cacheDirectory} /srv/docker/volumes/${stack.name}_cache/_data`
    for (const server of lab.servers) await server.sh(`for d in ${directories}; do rm -f $d/file; done`)
    await lab.ok(`docker service update --detach --force ${stack.name}_cache`)
  },

  /** Docker's API cannot refuse it, so the status must report it. Only node-2 has an engine with subpaths. */
  async 'swap-subpath'({ lab, pick }) {
    const server = lab.servers[1] ?? assert.fail()
    const mount = (rest: string) => `type=volume,dst=/d,src=${rest}`
    const first = mount('parts,volume-subpath=a')
    const second = mount(pick(['parts,volume-subpath=b', '{{.Service.Name}}-{{.Task.Slot}}']))
    await server.docker.ok('volume create parts')
    await server.sh('cd /srv/docker/volumes/parts/_data; mkdir a b')
    const flags = `--constraint node.hostname==${server.name} --update-monitor 1ms --stop-grace-period 0s`
    await lab.ok(
      `docker service create -q --name parts ${flags} --mount ${first} ${images.busybox} sleep 1000000`,
    )
    await lab.ok(`docker service update -q --mount-add ${second} parts`)
    const { code, stdout } = await lab.run('skep status parts')
    assert.equal(code, 1)
    assert.match(stdout, /parts no longer mounts the directory a of volume parts/)
    await lab.ok('docker service rm parts')
    for (const name of ['parts', 'parts-1']) await removeVolume(lab, server, name)
  },

  /** The only manager goes back to a backup from before a move. */
  async 'restore-manager'({ lab, stack: { db }, dataNode, pick }) {
    const workers = lab.servers.filter((server) => server !== dataNode)
    for (const worker of workers) worker.isUp = false
    for (const worker of workers) await changeRole(lab, worker, 'demote')
    const files = '/srv/swarm.backup --key-file /srv/swarm.key'
    await lab.ok(`rm -f /srv/swarm.backup /srv/swarm.key; skep backup file --output ${files}`)
    const target = pick(lab.servers.filter((server) => server !== lab.findDataNode(db)))
    await lab.ok(`skep volume move --replace ${db.source} ${target.name}`)
    await lab.until(`an entry on ${target.name}`, () => lab.findDataNode(db) === target)
    await lab.ok(`docker swarm leave --force && skep swarm restore ${files}`)
    for (const worker of workers) {
      await lab.untilNodeIs('ready', worker)
      await changeRole(lab, worker, 'promote')
    }
    for (const worker of workers) worker.isUp = true
    // The swarm refuses until the nodes have shown its data.
    await lab.until('the take-over', async () => (await lab.run('skep backup take-over')).code === 0)
  },

  ...failoverEvents,
} satisfies Record<string, (scene: Scene) => Promise<void>>

export type EventName = keyof typeof events

const renamed = (name: string) => (name.endsWith('2') ? name.slice(0, -1) : `${name}2`)

function untilStatusFails(lab: Lab): Promise<void> {
  return lab.until('skep status to fail', async () => (await lab.status())?.converged === false)
}

/** Waits until the managers have given up on a server, and have started the caches elsewhere. */
async function untilMissed(lab: Lab, server: Server): Promise<void> {
  await lab.untilNodeIs('down', server)
  await untilStatusFails(lab)
  await lab.untilCachesRun(server)
}

async function reboot(lab: Lab, server: Server, turnOff: () => Promise<void>): Promise<void> {
  await turnOff()
  await untilMissed(lab, server)
  await server.boot()
}

async function changeRole(lab: Lab, server: Server, verb: 'promote' | 'demote'): Promise<void> {
  await lab.ok(`docker node ${verb} ${server.name}`)
  const isManager = async () =>
    (await server.docker.ok('info --format {{.Swarm.ControlAvailable}}')) === 'true\n'
  await lab.until(`the new role of ${server.name}`, async () => (await isManager()) === (verb === 'promote'))
}

/** Moves a bind mount without Skep's help. */
function moveByHand(lab: Lab, service: Service, target: Server): Promise<void> {
  return whileScaledTo0({ lab, service }, async () => {
    const [from, to] = [
      lab.findDataNode(service).host.path(service.directory),
      target.host.path(service.directory),
    ]
    await rm(to, { recursive: true, force: true })
    await cp(from, to, { recursive: true })
    await lab.ok(`skep volume use ${service.source} ${target.name}`)
  })
}

/** Removes a volume through skepd, once the engine has removed the containers of ended tasks. */
function removeVolume(lab: Lab, { docker, name }: Server, volume: string): Promise<void> {
  lab.note(`${name}$ docker volume rm -f ${volume}`)
  return lab.until(
    `${name} to remove ${volume}`,
    async () => (await docker.run(['volume', 'rm', '-f', volume])).code === 0,
  )
}

async function containerOf({ lab, service }: Scene): Promise<string> {
  const [container] = await lab.containersOf(service)
  return container?.Id ?? assert.fail(`${service.name} has no container`)
}

async function prune(lab: Lab, servers: readonly Server[], flag?: '--volumes'): Promise<void> {
  await Promise.all(servers.map(({ host }) => host.docker.ok(`system prune -af ${flag ?? ''}`.trim())))
  for (const service of lab.services)
    if (!existsSync(lab.findDataNode(service).host.path(service.directory))) service.ledger.lose(0)
}

async function whileScaledTo0(
  { lab, service }: Pick<Scene, 'lab' | 'service'>,
  action: () => Promise<void>,
): Promise<void> {
  await lab.ok(`docker service scale --detach ${service.name}=0`)
  await lab.untilStopped(service)
  // The node renews the marker once more before it reports the end. tar would take that for a change of the files.
  await lab.until(`the end of the task of ${service.name}`, async () => {
    const states = await lab.manager.docker.ok(`service ps --format {{.CurrentState}} ${service.name}`)
    return !states.includes('Running')
  })
  await action()
  await lab.ok(`docker service scale --detach ${service.name}=1`)
}

async function remove(lab: Lab, stack: Stack): Promise<void> {
  await lab.ok(`docker stack rm ${stack.name}`)
  for (const service of stack.services) await lab.untilStopped(service)
}

function chooseMove({ lab, stack, pick }: Scene) {
  const service = pick([stack.db, stack.db, stack.backup])
  const target = pick(lab.servers.filter((server) => server !== lab.findDataNode(service)))
  return { service, target, line: `skep volume move --replace ${service.source} ${target.name}` }
}
