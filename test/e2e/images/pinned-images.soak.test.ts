import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, before, suite, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { ImageLab, imageStores } from '../../lib/labs/image-lab.js'
import { needs } from '../../lib/needs.js'
import { Registry } from '../../lib/servers/registry.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { whoamiArchive } from '../../lib/images/whoami.js'

const skip = needs('cli', 'engine', 'podman', 'nftables', 'registry')
const registryHost = '10.201.0.1:5000'
const [manager, classic, containerd, podman] = [1, 2, 3, 4]
const workers = [classic, containerd, podman]
const login = { ci: 'Password-4711' }

suite('after a failed pull, a worker gets a pinned image from another worker', { skip }, () => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-pinned-'))
  let lab: ImageLab
  let registry: Registry
  let images = 0

  before(async () => {
    const settings = join(directory, 'registries.conf')
    writeFileSync(settings, `[[registry]]\nlocation = "${registryHost}"\ninsecure = true\n`)
    const insecure = ['--insecure-registry', registryHost]
    const docker = { ...imageStores.classic, args: insecure }
    lab = await ImageLab.start(
      [
        docker,
        docker,
        { ...imageStores.containerd, args: [...imageStores.containerd.args, ...insecure] },
        { ...imageStores.podman, args: ['--registries-conf', settings] },
      ],
      'worker',
    )
    registry = await Registry.start({ inNetwork: lab.hosts.host(manager).wrap }, login, registryHost)
    await lab.cluster.node(manager).docker.ok(`login -u ci --password-stdin ${registryHost}`, login.ci)
    await setAvailability('drain', manager)
  })
  afterEach(async () => {
    registry.setUsers(login)
    const services = await lab.on(manager, 'service ls -q')
    if (services !== '') await lab.on(manager, `service rm ${services.replaceAll('\n', ' ')}`)
  })
  after(async () => {
    await registry?.stop()
    await lab?.stop()
    rmSync(directory, { recursive: true })
  })

  async function setAvailability(availability: string, ...nodes: number[]): Promise<void> {
    for (const node of nodes) await lab.on(manager, `node update --availability ${availability} node-${node}`)
  }
  async function onlyActive(...nodes: number[]): Promise<void> {
    await setAvailability('pause', ...workers.filter((node) => !nodes.includes(node)))
    await setAvailability('active', ...nodes)
  }
  const expireLogin = () => registry.setUsers({ ci: 'another' })
  const create = (name: string, image: string, flags: string) =>
    lab.on(manager, `service create -d --name ${name} --stop-signal KILL ${flags} ${image} sleep 9999`)
  const tasksOf = (name: string) => lab.on(manager, `service ps --no-trunc ${name}`)

  /** Waits until the node runs the service, with the file that only the image `name` has. */
  async function runs(node: number, name: string): Promise<void> {
    await eventually(`node ${node} to run ${name}`, async () => {
      if ((await tasksOf(name)).includes('Rejected')) return true
      const [id] = (await lab.on(node, `ps -q -f label=com.docker.swarm.service.name=${name}`)).split('\n')
      return id !== '' && (await lab.on(node, `exec ${id} cat /name`)) === name
    })
    assert.doesNotMatch(await tasksOf(name), /Rejected/)
  }

  /** Runs a new image on these nodes only. @returns its pinned name. */
  async function startOn(nodes: readonly number[], name: string, flags = ''): Promise<string> {
    // The containerd store cannot export a layer that it first got in another compression. So no two images share one.
    const base = Buffer.concat([whoamiArchive(), Buffer.alloc(512 * ++images)])
    const image = registry.put(name, '1', base, { name: Buffer.from(name) }, undefined, name !== 'plain')
    await onlyActive(...nodes)
    await create(name, image, `--with-registry-auth --replicas ${nodes.length} ${flags}`.trim())
    for (const node of nodes) await runs(node, name)
    return image
  }

  for (const node of workers)
    test(`a volume of Compose on node-${node} keeps that node's image, and a new one gets the newest`, async () => {
      const name = `moved${node}`
      const image = `${registryHost}/${name}:latest`
      const push = (version: string) =>
        registry.put(name, 'latest', whoamiArchive(), { name: Buffer.from(name + version) }).split('@')[1]
      const older = push('17')
      // This login stays in the manager's CLI, so the worker gets none of its own.
      const { docker } = lab.cluster.node(manager)
      await docker.ok(`-H ${lab.cluster.node(node).skepd.host} pull ${image}`)
      await lab.on(node, `run --rm --network none -v ${name}_old:/data ${image} touch /data/row`)
      const newer = push('18')
      const on = (volume: string) => ({
        image,
        pull_policy: 'missing',
        volumes: [`${volume}:/data`],
        deploy: { replicas: 0 },
      })
      const file = join(directory, 'moved.yaml')
      writeFileSync(
        file,
        JSON.stringify({ services: { old: on('old'), new: on('new') }, volumes: { old: {}, new: {} } }),
      )
      const { code, stderr } = await skep(
        lab.cluster.node(manager),
        ['deploy', name, '-c', file, '--with-registry-auth'],
        { DOCKER_CONFIG: docker.config },
      )
      assert.equal(code, 0, stderr)
      assert.equal(
        await lab.on(
          manager,
          `service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} ${name}_old ${name}_new`,
        ),
        `${image}@${older}\n${image}@${newer}`,
      )
    })

  test('from the classic store, if the login has expired and the worker is drained', async (t) => {
    await startOn([classic], 'drained')
    expireLogin()
    await setAvailability('active', containerd)
    const startMs = performance.now()
    await setAvailability('drain', classic)
    await runs(containerd, 'drained')
    t.diagnostic(`${Math.round(performance.now() - startMs)} ms\n${await tasksOf('drained')}`)
  })

  test('from the containerd store, if the registry is down and the service is scaled up', async (t) => {
    await startOn([containerd], 'scaled')
    await registry.kill()
    t.after(() => registry.startAgain())
    await onlyActive(podman)
    await lab.on(manager, 'service scale -d scaled=3')
    await runs(podman, 'scaled')
  })

  test('from Podman, if the tag is deleted and a volume moves', async () => {
    await startOn([podman], 'moved', '--mount src=data,dst=/data')
    registry.delete('moved')
    await onlyActive(podman, classic)
    const { code, stdout, stderr } = await skep(lab.cluster.node(manager), ['drain', 'node-4', '--move-data'])
    assert.equal(code, 0, stdout + stderr)
    await runs(classic, 'moved')
  })

  test("a deployer gets its own stack's image, and not another's", async (t) => {
    const of = (stack: string) => `-l skep.confined=true -l com.docker.stack.namespace=${stack}`
    const image = await startOn([classic], 'plain', of('shop'))
    expireLogin()
    await onlyActive(containerd)
    await lab.on(manager, 'service scale -d plain=2')
    await runs(containerd, 'plain')
    await create('thief', image, `--no-resolve-image --restart-condition none ${of('thief')}`)
    await eventually('the rejection', async () => /Rejected.*No such image/.test(await tasksOf('thief')))
    t.diagnostic(await tasksOf('thief'))
  })

  test("if no node has the image, the task fails with the registry's error", async (t) => {
    const image = registry.put('nowhere', '1', whoamiArchive(), { name: Buffer.from('nowhere') })
    expireLogin()
    await onlyActive(classic)
    const startMs = performance.now()
    await create('nowhere', image, '--no-resolve-image --with-registry-auth --restart-condition none')
    await eventually('the rejection', async () => (await tasksOf('nowhere')).includes('Rejected'))
    t.diagnostic(`${Math.round(performance.now() - startMs)} ms\n${await tasksOf('nowhere')}`)
    assert.match(await tasksOf('nowhere'), /"No such image: \S+ \(unauthorized: authentication required\)"/)
  })

  test('the copies go when no service needs them', async () => {
    await eventually('the blobs to go', async () => (await lab.stored(manager, 'blobs')).length === 0)
    for (const node of workers)
      await eventually('the tags to go', async () => !(await lab.tags(node)).join().includes('skep.invalid'))
  })

  test('from the node that is left, if another one fails', async () => {
    await startOn([classic, containerd], 'failed')
    expireLogin()
    await onlyActive(podman)
    await lab.hosts.host(classic).losePower()
    await runs(podman, 'failed')
  })
})
