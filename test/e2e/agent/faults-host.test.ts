import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { FaultyNode } from '../../lib/cluster/faulty-node.js'
import { needs } from '../../lib/needs.js'
import { Registry } from '../../lib/servers/registry.js'

describe('a host with a small disk and --live-restore', { skip: needs('cli', 'engine', 'registry') }, () => {
  const dir = mkdtempSync(join(tmpdir(), 'skep-login-'))
  let dockerd: Dockerd
  let registry: Registry
  let node: FaultyNode
  before(async () => {
    // If a container ends while Docker 28.5 and its containerd are down, the engine itself reports the code 255.
    dockerd = await Dockerd.start({ version: '20.10', args: ['--live-restore'], diskBytes: 64 << 20 })
    await dockerd.importBusybox()
    registry = await Registry.start(dockerd, { ann: 'a' })
    const auths = { [registry.host]: { auth: Buffer.from('ann:a').toString('base64') } }
    writeFileSync(join(dir, 'config.json'), JSON.stringify({ auths }))
    node = await FaultyNode.start(dockerd, { env: { DOCKER_CONFIG: dir } })
  })
  after(async () => {
    await node?.stop()
    await registry?.stop()
    await dockerd?.stop()
    rmSync(dir, { recursive: true, force: true })
  })

  /** Creates an image that exists only in the registry. */
  const pushed = async (name: string) => {
    const docker = new DockerCli(dockerd.host)
    const image = `${registry.host}/${name}:1`
    await docker.ok(`login --username ann --password-stdin ${registry.host}`, 'a')
    await docker.ok(`tag busybox ${image}`)
    await docker.ok(`push --quiet ${image}`)
    await docker.ok(`rmi ${image}`)
    docker.dispose()
    return image
  }

  test('with a full disk, new tasks report it, running tasks continue, and all run once there is space', async () => {
    const Image = await pushed('app')
    const old = await node.service({})
    const { ID } = await node.runsOnce(old)
    const caught = node.proxy.catch(/^POST \/containers\/[^/]+\/start$/, 'before')
    const RestartPolicy = { Condition: 'any', Delay: 200e6 }
    const starting = await node.service({}, { RestartPolicy })
    await caught
    const freeUpSpace = dockerd.fillDisk()
    await node.skepd.restart('SIGKILL')
    const creating = await node.service({}, { RestartPolicy })
    const pulling = await node.service({ Image }, { RestartPolicy })
    const errors = [
      [starting, 'failed', /^starting container failed: .*no space left on device/],
      [creating, 'rejected', /no space left on device/],
      [pulling, 'rejected', /^No such image: \S+ \(.*no space left on device/],
    ] as const
    for (const [name, state, text] of errors) {
      await eventually(`${name} to have ${state} with ${text}`, async () =>
        (await node.tasks(name)).some(({ Status }) => Status.State === state && text.test(Status.Err ?? '')),
      )
    }
    freeUpSpace()
    for (const name of [starting, creating, pulling]) await node.runsOnce(name)
    assert.equal((await node.runsOnce(old)).ID, ID)
    for (const name of [old, starting, creating, pulling]) await node.removed(name)
  })

  for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
    test(`tasks continue and no exit code is lost when dockerd gets ${signal} and restarts`, async () => {
      const lives = await node.service({})
      const ends = await node.service({ Command: ['sh', '-c', 'trap "exit 3" TERM; sleep 1000 & wait'] })
      const { ID } = await node.runsOnce(lives)
      const ended = await node.runsOnce(ends)
      await dockerd.kill('dockerd', signal)
      dockerd.signalContainer(ended.Status.ContainerStatus?.PID, 'TERM')
      await dockerd.startAgain()
      const { Status } = await node.ended(ended.ID)
      assert.equal(Status.State, 'failed')
      assert.equal(Status.Err, 'task: non-zero exit (3)')
      assert.equal(Status.ContainerStatus?.ExitCode, 3)
      await node.runsOnce(ends)
      assert.equal((await node.runsOnce(lives)).ID, ID)
      assert.equal((await node.tasks(lives)).length, 1)
      assert.equal((await node.containers(ends)).length, 2)
      for (const name of [lives, ends]) await node.removed(name)
    })
  }
})
