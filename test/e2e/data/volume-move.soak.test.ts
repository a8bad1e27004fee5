import assert from 'node:assert/strict'
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { Remedy, Problem } from '../../../src/manager/problems/problem.js'
import { hasEnded, moveStates } from '../../../src/model/volumes/volume-move.js'
import type { VolumeMoveResponse } from '../../../src/routes/schema/local-volumes.js'
import { readMarker, writeMarker } from '../../../src/worker/data/marker-attribute.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { describeTree, fillTree } from '../../lib/hosts/file-tree.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { growthMb } from '../../lib/hosts/memory.js'
import { needs } from '../../lib/needs.js'
import { commandsOf } from '../../lib/clients/page-commands.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { firstSeed } from '../../sim/seeds.js'

const [manager, docker, podman] = [1, 2, 3]
const tlsPipe = fileURLToPath(new URL('../../lib/network/tls-pipe-process.js', import.meta.url))
const skip = needs('cli', 'engine', 'podman', 'nftables')

suite('volumes move between a worker with Docker and one with Podman', { skip }, () => {
  let hosts: Hosts
  let cluster: TestCluster

  before(async () => {
    hosts = await Hosts.create([{}, { engine: 'docker' }, { engine: 'podman' }])
    const workers = hosts.all.slice(1)
    await hosts.startEngines()
    cluster = await TestCluster.start(hosts.all)
    await cluster.init(manager, ['--availability', 'drain'])
    await Promise.all(workers.map(({ number }) => cluster.join(number, 'worker')))
  })
  after(async () => {
    await cluster?.stop()
    await hosts?.stop()
  })

  const on = async (node: number, line: string) => (await cluster.node(node).docker.ok(line)).trim()
  const pathOf = (node: number, name: string) => on(node, `volume inspect -f {{.Mountpoint}} ${name}`)
  const readVolumeMarker = async (node: number, name: string) => readMarker(await pathOf(node, name))
  const awaitRetirement = (node: number, name: string) =>
    eventually('the mark of the old copy', async () => (await readVolumeMarker(node, name))?.oldSinceMs)

  async function volume(line: string, expectedCode = 0, node = manager): Promise<string> {
    const { code, stdout, stderr } = await skep(cluster.node(node), ['volume', ...line.split(' ')])
    assert.equal(code, expectedCode, stdout + stderr)
    return stdout + stderr
  }

  /** Creates a volume with a marker on node-2. `assertMoved` expects its files and that marker on node-3. */
  async function createVolume(name: string, megabytes: number) {
    await on(docker, `volume create --label owner=shop ${name}`)
    const path = await pathOf(docker, name)
    await fillTree(path, megabytes)
    await writeMarker(path, { id: 'marker', atMs: 1 })
    const tree = await describeTree(path)
    const assertMoved = async () => {
      await awaitRetirement(docker, name)
      assert.equal(await describeTree(await pathOf(podman, name)), tree)
    }
    return { path, assertMoved }
  }

  async function callMoves(method: string, path: string): Promise<VolumeMoveResponse> {
    const reply = await cluster.node(manager).skepd.request(method, `/skep/v1/volume-moves${path}`)
    assert.ok(reply.status < 300, reply.text)
    return reply.json() as VolumeMoveResponse
  }

  async function awaitDone(id: string): Promise<void> {
    const { state, error } = await eventually('the end of the move', async () => {
      const move = await callMoves('GET', `/${id}`)
      return hasEnded(move) && move
    })
    assert.equal(state, 'done', error)
  }

  /** Times a plain `tar` copy. Like a move, it ends when the files are on disk. */
  async function timeTar(path: string): Promise<number> {
    const [source, target] = [hosts.host(docker), hosts.host(podman)]
    const directory = join(target.dir, 'tar')
    mkdirSync(directory)
    const tar = "tar --sparse --numeric-owner --xattrs --xattrs-include='*' --warning=none"
    const served = target.exec(
      process.execPath,
      tlsPipe,
      'listen',
      `${tar} -xC ${directory}; sync -f ${directory}`,
    )
    await eventually('the TLS server', () => target.run('ss -ltn').includes(':4433 '))
    const startMs = performance.now()
    assert.equal(
      await source.exec(process.execPath, tlsPipe, target.address, `${tar} -cC ${path} .`),
      'exit 0',
    )
    const tookMs = performance.now() - startMs
    await served
    rmSync(directory, { recursive: true })
    return tookMs
  }

  const megabytes = 400
  test(`${megabytes} MB arrive unchanged, with little memory`, async (t) => {
    const { path, assertMoved } = await createVolume('large', megabytes)
    await hosts.host(docker).exec('sync', '-f', path)
    const pids = cluster.nodes.map(({ skepd }) => skepd.pid)
    const startMs = performance.now()
    const growth = await growthMb(pids, async () =>
      awaitDone((await callMoves('POST', '?volume=large&to=node-3')).id),
    )
    const moveMs = performance.now() - startMs
    const tarMs = await timeTar(path)
    const result = `move ${Math.round(moveMs)} ms, tar through TLS ${Math.round(tarMs)} ms, speed ratio ${(tarMs / moveMs).toFixed(2)}; extra MB in leader, source, target: ${growth.join(', ')}`
    t.diagnostic(result)
    await assertMoved()
    assert.equal(await on(podman, 'volume inspect -f {{.Labels.owner}} large'), 'shop')
    assert.ok(Math.max(...growth) < 100, result)
  })

  test('a service follows its volumes, there and back', async () => {
    const task = (node: number) => on(node, 'ps -q --filter label=com.docker.swarm.service.name=db')
    await on(manager, 'node update --availability pause node-3')
    await on(
      manager,
      'service create -d --no-resolve-image --name db --stop-signal KILL --restart-condition none --mount src=data,dst=/d --mount src=wal,dst=/w whoami',
    )
    await eventually('the task', async () => (await on(manager, 'service ls')).includes('1/1'))
    await on(manager, 'node update --availability active node-3')
    await on(docker, `exec ${await task(docker)} touch /d/first /w/log`)
    await on(docker, `exec ${await task(docker)} chown 999:998 /d`)
    const { id } = (await readVolumeMarker(docker, 'data')) ?? assert.fail('no marker')
    const assertMarkerMoved = async (from: number, to: number) => {
      await awaitRetirement(from, 'data')
      const marker = await readVolumeMarker(to, 'data')
      assert.deepEqual([marker?.id, marker?.oldSinceMs], [id, undefined])
    }
    assert.match(await volume('move data node-3', 1, docker), /not a swarm manager/)
    assert.match(await volume('move data node-3'), /^Moved data, wal from node-2 to node-3/m)
    assert.equal(await task(docker), '')
    assert.match(
      await on(podman, 'ps -a --format {{.Names}}'),
      /^db\.1\.\w+$/,
      'the preflight check leaves nothing',
    )
    assert.equal(await on(podman, `exec ${await task(podman)} stat -c %u:%g /d`), '999:998')
    await assertMarkerMoved(docker, podman)
    await on(podman, `exec ${await task(podman)} mv /w/log /d/second`)

    await on(podman, 'run -d --name box --network none --stop-signal KILL -v data:/d whoami')
    assert.match(
      await volume('ls'),
      /^data +node-3 +local +0 B +db.1, container box$[^]*^data +node-2 +0 B .* ago +old copy, moved to node-3\nlarge +node-2 +[\d.]+ [MG]iB/m,
    )
    assert.match(await volume('move data node-2 --replace', 1), /in use by container box: stop it first/)
    await on(podman, 'stop box')
    const [, backup] = /volume (data-before-\w+)/.exec(await volume('move data node-2 --replace')) ?? []
    assert.equal(await on(docker, `exec ${await task(docker)} ls /d /w`), '/d:\nfirst\nsecond\n\n/w:')
    assert.equal(await hosts.host(docker).exec('ls', await pathOf(docker, backup ?? '')), 'first\n')
    await assertMarkerMoved(podman, docker)
    await on(manager, 'service rm db')
    assert.match(await volume('forget data'), /^Forgot data on node-2/)
  })

  const awaitReplica = (name: string) =>
    eventually(name, async () => (await on(manager, `service ls -f name=${name}`)).includes('1/1'))
  const awaitError = (name: string, error: RegExp) =>
    eventually(String(error), async () => error.test(await on(manager, `service ps --no-trunc ${name}`)))

  test('a host port that is taken on the target shows only after the move', async () => {
    await on(docker, 'run -d --name squatter --network host --stop-signal KILL whoami')
    await on(manager, 'node update --availability pause node-2')
    const flags =
      '--no-resolve-image --stop-signal KILL --mount src=port,dst=/d -p mode=host,published=80,target=80'
    await on(manager, `service create -d --name port ${flags} whoami`)
    await awaitReplica('port')
    await on(manager, 'node update --availability active node-2')
    await awaitDone((await callMoves('POST', '?volume=port&to=node-2')).id)
    await awaitError('port', /in use/)
    await on(docker, 'rm -f squatter')
    await awaitReplica('port')
    await on(manager, 'service rm port')
    await volume('forget port')
  })

  test('a task waits for a share of /etc/fstab, although its mount point has files', async () => {
    const host = hosts.host(docker)
    const [fstab, share] = [join(host.dir, 'fstab'), join(host.dir, 'share')]
    mkdirSync(join(share, 'stray'), { recursive: true })
    writeFileSync(fstab, `nas:/export ${share} nfs nofail 0 0\n`)
    await host.exec('mount', '--bind', fstab, '/etc/fstab')
    const mount = `src=share,dst=/d,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=${share}`
    const flags = `--no-resolve-image --stop-signal KILL --constraint node.hostname==node-2 --mount ${mount}`
    await on(manager, `service create -d --name share ${flags} whoami`)
    await awaitError('share', /share that is not mounted/)
    await host.exec('umount', '/etc/fstab')
    await awaitReplica('share')
    await on(manager, 'service rm share')
    await volume('forget share')
  })

  test('a move stops no task while its target lacks the image', async () => {
    const task = () => on(docker, 'ps -q --filter label=com.docker.swarm.service.name=rare')
    const image = '127.0.0.1:1/rare'
    await on(docker, `tag whoami ${image}`)
    await on(manager, 'node update --availability pause node-3')
    const flags = '--no-resolve-image --stop-signal KILL --mount src=rare,dst=/d'
    await on(manager, `service create -d --name rare ${flags} ${image}`)
    await eventually('the task', async () => (await on(manager, 'service ls')).includes('1/1'))
    await on(manager, 'node update --availability active node-3')
    const id = await task()
    assert.match(
      await volume('move rare node-3', 1),
      /rare.1 cannot run on node-3: .*No such image: .*refused/,
    )
    assert.equal(await task(), id)
    assert.doesNotMatch(await on(podman, 'volume ls -q'), /^rare$/m)
    await on(manager, 'service rm rare')
    await volume('forget rare')
  })

  for (const [node, name] of [
    [docker, 'node-2'],
    [podman, 'node-3'],
  ] as const) {
    test(`${name} starts no task on the wrong data, and each remedy works`, async () => {
      const data = `kept-${node}`
      const shell = (script: string) => hosts.host(node).exec('sh', '-ec', script)
      const isUp = async () => (await on(manager, `service ls -f name=${data}`)).includes('1/1')
      const task = () => on(node, `ps -q --filter label=com.docker.swarm.service.name=${data}`)
      const stop = async () => {
        await on(manager, `service scale -d ${data}=0`)
        await eventually(
          'the task to be gone',
          async () => (await on(manager, `service ps -q ${data}`)) === '',
        )
      }
      const problems = async () => {
        const reply = await cluster.node(manager).skepd.request('GET', `/skep/v1/status?name=${data}`)
        return (reply.json() as { problems: Problem[] }).problems
      }
      /** Damages the data of the stopped service, and starts it. Returns the problem that names the damage. */
      const problemAfter = async (damage: () => Promise<unknown>, reason: RegExp) => {
        await stop()
        await damage()
        await on(manager, `service scale -d ${data}=1`)
        return eventually(`the status to say ${reason}`, async () =>
          (await problems()).find(({ text }) => reason.test(text)),
        )
      }
      /** Like `problemAfter`, for a damage that must hold the task back. */
      const remediesAfter = async (damage: () => Promise<unknown>, reason: RegExp) => {
        const { remedies } = await problemAfter(damage, reason)
        assert.equal(await task(), '')
        return remedies
      }
      const filesAfter = async (cure: Promise<unknown>) => {
        await cure
        await eventually('the task', isUp)
        return on(node, `exec ${await task()} ls /d`)
      }
      const follow = ({ command = [] }: Remedy = { text: '' }) => volume(command.slice(2).join(' '))
      const flags = `--name ${data} --constraint node.hostname==${name} --mount src=${data},dst=/d`
      await filesAfter(on(manager, `service create -d --no-resolve-image --stop-signal KILL ${flags} whoami`))
      await on(node, `exec ${await task()} touch /d/old`)
      const path = await pathOf(node, data)
      await shell(`cp -a ${path} ${path}.snapshot`)
      await on(node, `exec ${await task()} touch /d/new`)
      const swap = () => shell(`cd ${path}/..; mv _data x; mv _data.snapshot _data; mv x _data.snapshot`)

      await remediesAfter(swap, /has data from .*, but was in use until/)
      assert.equal(await filesAfter(swap()), 'new\nold')
      const [, use] = await remediesAfter(swap, /has data from/)
      assert.equal(await filesAfter(follow(use)), 'old')

      await stop()
      await shell(`cd ${path}/..; tar -cf a.tar _data; rm -r _data; tar -xf a.tar; rm a.tar`)
      assert.equal(await filesAfter(on(manager, `service scale -d ${data}=1`)), 'old')

      const box = `run -d --name rival --network none --stop-signal KILL -v ${data}:/d whoami`
      const { remedies } = await problemAfter(() => on(node, box), /container rival both write to volume/)
      assert.equal(await on(node, `exec ${await task()} ls /d`), 'old', 'another writer delays no restart')
      await on(node, /'docker (.*?)'/.exec(remedies[0]?.text ?? '')?.[1] ?? '')
      await eventually('the status to recover', async () => (await problems()).length === 0)
      await on(node, 'rm rival')

      const prune = () =>
        eventually(
          'the removal',
          async () => (await hosts.host(node).docker.run(['volume', 'rm', data])).code === 0,
        )
      const [, , forget] = await remediesAfter(prune, /no longer exists/)
      assert.doesNotMatch(await on(node, 'volume ls'), new RegExp(data))
      assert.equal(await filesAfter(follow(forget)), '')
      await on(manager, `service rm ${data}`)
    })
  }

  for (const [source, target] of [
    [docker, podman],
    [podman, docker],
  ] as const) {
    test(`node-${target} dies between the two renames, and restores its volume after a cancel`, async () => {
      const name = `cancelled-${target}`
      for (const node of [source, target]) {
        await on(node, `volume create ${name}`)
        writeFileSync(join(await pathOf(node, name), `of-${node}`), '')
      }
      // The target waits before its first rename while a task seems to use the volume.
      const task = `--label com.docker.swarm.task.id=t --network none --stop-signal KILL -v ${name}:/d`
      const blocker = await on(target, `run -d ${task} whoami`)
      const { id } = await callMoves(
        'POST',
        `?volume=${name}&from=node-${source}&to=node-${target}&replace=true`,
      )
      await eventually('the switch', async () => (await callMoves('GET', `/${id}`)).state === 'installing')
      const backup = `${name}-before-${id.slice(0, 12)}`
      await on(target, `volume create ${backup}`)
      const [path, aside] = [await pathOf(target, name), await pathOf(target, backup)]
      await cluster.node(target).skepd.kill()
      await hosts.host(target).docker.ok(`rm -f ${blocker}`)
      renameSync(path, aside)

      await volume(`move ${name} --cancel`)
      assert.match(await volume(`forget ${name}`, 1), /must restore volume/)
      await cluster.node(target).skepd.restart()
      await eventually('the clean-up', async () => !(await on(target, 'volume ls')).includes(id.slice(0, 12)))
      assert.equal(await on(target, `run --rm --network none -v ${name}:/d busybox ls /d`), `of-${target}`)
    })
  }

  const steps: readonly string[] = moveStates
  for (const [at, [role, victim]] of Object.entries({
    leader: manager,
    source: docker,
    target: podman,
  }).entries()) {
    // The seed chooses one of the four steps before the end.
    const step = steps[(firstSeed + at) % 4] ?? ''
    test(`a move survives kill -9 of the ${role}, from the step ${step} on`, async () => {
      const name = `${role}-${step}`
      const { assertMoved } = await createVolume(name, 32)
      const { id } = await callMoves('POST', `?volume=${name}&from=node-2&to=node-3`)
      // Poll without a pause, because some steps take only milliseconds.
      for (let state = ''; steps.indexOf(state) < steps.indexOf(step);)
        ({ state } = await callMoves('GET', `/${id}`))
      await cluster.node(victim).skepd.restart('SIGKILL')
      await awaitDone(id)
      await eventually('the clean-up', async () => !(await on(podman, 'volume ls')).includes('skep-move'))
      await assertMoved()
      await eventually('all nodes', async () => (await on(manager, 'node ls')).match(/Ready/g)?.length === 3)
    })
  }

  /** Runs a command of a page for node-2. */
  async function fromPage(page: string, part: string, expectedCode = 0, flags = ''): Promise<string> {
    const line = commandsOf(page, part)[0]
      .text.replace('NODE', `${flags}node-2`)
      .replace(' --context skep', '')
    const [program, ...args] = line.split(' ')
    const node = cluster.node(manager)
    const { code, stdout, stderr } = await (program === 'skep' ? skep(node, args) : node.docker.run(args))
    assert.equal(code, expectedCode, stdout + stderr)
    return stdout + stderr
  }

  const containerOf = (node: number, service: string) =>
    on(node, `ps -q --filter label=com.docker.swarm.service.name=${service}`)
  const inTask = async (node: number, service: string, command: string) => {
    const id = await eventually(
      `a task of ${service}`,
      async () => (await containerOf(node, service)) || undefined,
    )
    return on(node, `exec ${id} ${command}`)
  }
  /** A path that has other files on each host. */
  const uploads = () => join(hosts.host(manager).dir, 'uploads')

  test('"Patch day" keeps volumes and bind mounts with their services', async () => {
    const page = 'docs/routine.md'
    mkdirSync(uploads())
    for (const host of hosts.all.slice(1)) {
      mkdirSync(join(host.dir, 'own'))
      host.run(`mount --bind ${host.dir}/own ${uploads()}`)
    }
    await on(manager, 'node update --availability pause node-3')
    const mounts = { shop: 'src=orders', site: `type=bind,src=${uploads()}` }
    for (const [name, mount] of Object.entries(mounts)) {
      await on(
        manager,
        `service create -d --no-resolve-image --name ${name} --stop-signal KILL --mount ${mount},dst=/d whoami`,
      )
      await inTask(docker, name, `touch /d/${name}`)
    }
    await on(manager, 'node update --availability active node-3')
    assert.match(
      await fromPage(page, 'skep drain --dry-run'),
      /^shop\S+ will wait: volume orders is on node-2\nsite\S+ will move without its data: path \S+ is on node-2\nNo replica of shop will run\.\nNothing/,
    )

    await on(manager, 'service update -d --label-add skep.data=all site')
    await eventually('the record', async () =>
      (await skep(cluster.node(manager), ['volume', 'ls'])).stdout.includes('site.1'),
    )
    assert.match(
      await fromPage(page, 'skep drain --wait'),
      /shop\S+ will wait.*\nsite\S+ will wait[^]*No task runs on node-2/,
    )
    assert.deepEqual([await on(docker, 'ps -q'), await on(podman, 'ps -q')], ['', ''])
    await hosts.host(docker).restartEngine()
    await fromPage(page, '--availability active')
    for (const name of Object.keys(mounts)) assert.equal(await inTask(docker, name, 'ls /d'), name)
  })

  test('"Remove a node by hand" drains the node only after all its data has moved', async () => {
    const page = 'docs/reference/install.md'
    const step = 'skep drain --move-data'
    assert.match(
      await fromPage(page, step, 1, '--dry-run '),
      /^orders of shop.1 will move to node-3\n[^]*Nothing was changed[^]*Cannot move \S+uploads/m,
    )
    assert.notEqual(await containerOf(docker, 'shop'), '')

    const site = await containerOf(docker, 'site')
    const refusal = await fromPage(page, step, 1)
    assert.match(refusal, /uploads is a link or a mount point.*run 'skep volume use'/)
    assert.equal(await containerOf(docker, 'site'), site, 'the refusal comes before the task stops')
    assert.match(refusal, /^Moved orders from node-2 to node-3[^]*node-2 still has data of site.1/m)
    assert.equal(await inTask(podman, 'shop', 'ls /d'), 'shop')
    assert.equal(await inTask(docker, 'site', 'ls /d'), 'site')

    await on(manager, 'service scale site=0')
    await hosts.host(podman).exec('cp', '-a', `${hosts.host(docker).dir}/own/.`, uploads())
    await volume(`use ${uploads()} node-3`)
    await on(manager, 'service scale -d site=1')
    assert.match(await fromPage(page, step), /No task runs on node-2/)
    await on(docker, 'swarm leave')
    await eventually('the removal', () => on(manager, 'node rm node-2'))
    assert.equal(await inTask(podman, 'site', 'ls /d'), 'site')
  })
})
