import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

/** Flags of `docker run`. Each has a `skep.*` label of the same name, which is in the plural for devices. */
const options: readonly (readonly [flag: string, ...values: string[]])[] = [
  ['device', '/dev/null:/dev/nothing', '/dev/fuse:rw', 'vendor.com/nic=0'],
  ['device-cgroup-rule', 'c 188:* rwm', 'b 8:0 r'],
  ['runtime', 'crun'],
  ['gpus', '"device=0,2"'],
  ['shm-size', '96m'],
  ['pid', 'host'],
  ['ipc', 'shareable'],
  ['security-opt', 'no-new-privileges', 'apparmor=unconfined', 'systempaths=unconfined'],
]
const members =
  'Devices DeviceCgroupRules DeviceRequests Runtime ShmSize PidMode IpcMode SecurityOpt MaskedPaths ReadonlyPaths'.split(
    ' ',
  )
const command = ['busybox', 'sleep', '1000']

test('labels of a service have the effect of flags of docker run', { skip: needs('cli') }, async (t) => {
  const skepd = await Skepd.start()
  const docker = new DockerCli(skepd.host)
  t.after(async () => {
    docker.dispose()
    await skepd.stop()
  })
  await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')

  const hostConfig = async (container: string) => {
    const reply = await skepd.request('GET', `/containers/${container}/json`)
    return (reply.json() as { HostConfig: Record<string, unknown> }).HostConfig
  }
  /** Waits until the service's only running task has this `privileged` setting, and returns its configuration. */
  const serviceConfig = (privileged: true | undefined) =>
    eventually(`a container with privileges ${privileged ?? 'of no kind'}`, async () => {
      const ids = (await docker.ok('ps -q --filter label=com.docker.swarm.service.name=web')).trim()
      if (!/^\w+$/.test(ids)) return undefined
      const config = await hostConfig(ids)
      return config['Privileged'] === privileged && config
    })

  await t.test('labels and flags create the same container', async () => {
    const flags = options.flatMap(([flag, ...values]) => values.map((value) => `--${flag}=${value}`))
    const run = await docker.run(['run', '-d', '--name', 'run', ...flags, ...command])
    assert.equal(run.code, 0, run.stderr)
    const labels = options.map(
      ([flag, ...values]) =>
        `--label=skep.${flag.startsWith('device') ? `${flag}s` : flag}=${values.join(',')}`,
    )
    const create = await docker.run(['service', 'create', '-d', '--name', 'web', ...labels, ...command])
    assert.equal(create.code, 0, create.stderr)
    const [expected, actual] = [await hostConfig('run'), await serviceConfig(undefined)]
    for (const member of members) {
      assert.notEqual(expected[member], undefined, member)
      assert.deepEqual(actual[member], expected[member], member)
    }
  })

  await t.test(
    'a service has privileges if the swarm allows them, and loses them with a rollback',
    async () => {
      assert.match(
        await docker.fails('service update --label-add skep.privileged=true web'),
        /label skep\.privileged=true is not allowed in this swarm: leave it out, or allow it with 'skep .*label skep\.allow=all'/,
      )
      const swarm = (await skepd.request('GET', '/swarm')).json() as {
        readonly Version: { readonly Index: number }
        readonly Spec: object
      }
      const reply = await skepd.request('POST', `/swarm/update?version=${swarm.Version.Index}`, {
        body: { ...swarm.Spec, Labels: { 'skep.allow': 'all' } },
      })
      assert.equal(reply.status, 200, reply.text)
      await docker.ok('service update -d --label-add skep.privileged=true web')
      await serviceConfig(true)
      await docker.ok('service rollback -d web')
      await serviceConfig(undefined)
    },
  )
})
