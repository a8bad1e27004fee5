import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

interface Attachment {
  readonly NodeID: string
  readonly Spec: { readonly NetworkAttachmentSpec: { readonly ContainerID: string } }
  readonly NetworksAttachments: readonly { readonly Addresses: readonly string[] }[]
}

interface Network {
  readonly IPAddress: string
}

test('standalone containers join attachable networks', { skip: needs('cli', 'engine') }, async (t) => {
  const hosts = await Promise.all(
    ['manager', 'worker'].map(async (hostname) => {
      const dockerd = await Dockerd.start()
      t.after(() => dockerd.stop())
      await dockerd.importBusybox()
      const skepd = await Skepd.start({ engine: dockerd.host, args: ['--hostname', hostname] })
      const docker = new DockerCli(skepd.host)
      t.after(async () => {
        docker.dispose()
        await skepd.stop()
      })
      return { skepd, docker }
    }),
  )
  const [manager, worker] = hosts
  assert.ok(manager !== undefined && worker !== undefined)
  await manager.docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')
  const [, token, address] =
    /--token (\S+) (\S+)/.exec(await manager.docker.ok('swarm join-token worker')) ?? []
  await worker.docker.ok(
    `swarm join --listen-addr 127.0.0.2:0 --advertise-addr 127.0.0.2 --token ${token} ${address}`,
  )
  await manager.docker.ok('network create -d overlay --attachable --subnet 10.44.0.0/24 web')
  await manager.docker.ok('network create -d overlay closed')
  const attachments = async () => {
    const filters = encodeURIComponent('{"runtime":["attachment"]}')
    return (await manager.skepd.request('GET', `/tasks?filters=${filters}`)).json() as Attachment[]
  }
  const addressIn = async ({ docker }: typeof manager, container: string, network = 'web') => {
    const [found] = (await docker.json(`inspect ${container}`)) as {
      NetworkSettings: { Networks: Record<string, Network> }
    }[]
    return found?.NetworkSettings.Networks[network]?.IPAddress
  }

  await t.test(
    'docker run works on managers and workers, and each container has its own address',
    async () => {
      for (const { docker } of hosts) {
        await docker.ok('run -d --name box --network web --network-alias db busybox sleep 1000')
      }
      const shown = await attachments()
      assert.deepEqual(
        shown.map(({ NetworksAttachments: [network] }) => network?.Addresses[0] ?? '').sort(),
        [`${await addressIn(manager, 'box')}/24`, `${await addressIn(worker, 'box')}/24`].sort(),
      )
      assert.equal(new Set(shown.map(({ NodeID }) => NodeID)).size, 2)
      const id = (await worker.docker.ok('ps -q --no-trunc')).trim()
      assert.ok(shown.some(({ Spec }) => Spec.NetworkAttachmentSpec.ContainerID === id))
    },
  )

  await t.test('two containers cannot have the same chosen address', async () => {
    await manager.docker.ok('run -d --name fixed --network web --ip 10.44.0.77 busybox sleep 1000')
    assert.equal(await addressIn(manager, 'fixed'), '10.44.0.77')
    assert.match(
      await worker.docker.fails('run --network web --ip 10.44.0.77 busybox true'),
      /Could not attach to network web: .*address 10\.44\.0\.77 is in use/,
    )
  })

  await t.test('non-attachable and unknown networks are refused', async () => {
    for (const { docker } of hosts) {
      assert.match(
        await docker.fails('run --network closed busybox true'),
        /network closed not manually attachable/,
      )
      assert.match(await docker.fails('run --network nosuch busybox true'), /network nosuch not found/)
    }
  })

  await t.test('docker network connect and disconnect', async () => {
    await worker.docker.ok('run -d --name late busybox sleep 1000')
    await worker.docker.ok('network connect web late')
    assert.match((await addressIn(worker, 'late')) ?? '', /^10\.44\.0\./)
    assert.equal((await attachments()).length, 4)
    assert.match(await manager.docker.fails('network rm web'), /is in use by task/)
    await worker.docker.ok('network disconnect web late')
    assert.equal(await addressIn(worker, 'late'), undefined)
    await eventually(
      'the address of the container that left to be free',
      async () => (await attachments()).length === 3,
    )
  })

  await t.test('a stopped container starts with a new address after skepd has restarted', async () => {
    const before = await addressIn(worker, 'box')
    await worker.docker.ok('stop -t 0 box')
    await worker.skepd.restart()
    await worker.docker.ok('start box')
    assert.notEqual(await addressIn(worker, 'box'), before)
    await worker.docker.ok('rm -f box late')
    await manager.docker.ok('rm -f box fixed')
    assert.deepEqual(await attachments(), [])
    await manager.docker.ok('network rm web')
  })
})
