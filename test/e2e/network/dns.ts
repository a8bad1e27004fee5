import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test, type TestContext } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { dnsPeer, type DnsPeer } from '../../lib/network/dns.js'
import type { EngineKind } from '../../lib/engines/engine-command.js'
import { eventually } from '../../lib/eventually.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'podman', 'nftables')

/** Defines the test of name look-ups in the containers of one engine. `docker` is the engine's own swarm mode. */
export function testNames(engine: EngineKind, swarm: 'skep' | 'docker' = 'skep'): void {
  test(`names in containers of ${engine}, in the swarm of ${swarm}`, { skip }, (t) =>
    checkNames(t, engine, swarm),
  )
}

/** The host has `ndots:2` and a resolver on its loopback interface. The current Docker uses a different resolver. */
async function checkNames(t: TestContext, engine: EngineKind, swarm: 'skep' | 'docker'): Promise<void> {
  const hasOwnServer = engine === 'docker'
  const hosts = await Hosts.create([{ engine, args: hasOwnServer ? ['--dns', '10.201.0.254'] : [] }])
  let cluster: TestCluster | undefined
  t.after(async () => {
    await cluster?.stop()
    await hosts.stop()
  })
  const host = hosts.host(1)
  writeFileSync(host.path('/run/resolv.conf'), 'nameserver 127.0.0.1\noptions ndots:2\n')
  const upstream = dnsPeer(hasOwnServer ? hosts.outside : host)
  await upstream.call('serve', hasOwnServer ? '10.201.0.254' : '127.0.0.1', '192.0.2.1')
  await host.startEngine()
  if (swarm === 'skep') {
    cluster = await TestCluster.start(hosts.all)
  }
  const { docker } = cluster?.node(1) ?? host
  await docker.ok(`swarm init --autolock --advertise-addr ${host.address}`)
  await docker.ok('network create -d overlay --attachable --subnet 10.70.0.0/24 shop')

  const peerIn = async (container: string) => {
    return dnsPeer(host, `/proc/${await host.pidOf(container)}/ns/net`)
  }
  const run = async (name: string, flags: string) => {
    await docker.ok(`run -d --name ${name} ${flags} busybox sleep 9999`)
    return peerIn(name)
  }
  const finds = async (peer: DnsPeer, name: string, result: RegExp) => {
    assert.match(await peer.call('ask', name, 'udp'), result, name)
    assert.match(await peer.call('ask', name, 'tcp'), result, name)
  }
  const inShop = /^10\.70\.0\.\d+$/
  const outside = /^192\.0\.2\.1$/

  /** Creates a service whose task first looks up its own service. @returns the result. */
  const firstLookUp = async (name: string, flags: readonly string[] = []) => {
    // Docker adds a task to DNS only shortly after its start.
    const script = `sleep ${swarm === 'docker' ? 1 : 0}; nslookup -type=a tasks.${name}; echo done; exec sleep 9999`
    const create = `service create -d --no-resolve-image --endpoint-mode dnsrr --network shop --name ${name}`
    await docker.run([...create.split(' '), ...flags, 'busybox', 'sh', '-c', script])
    return eventually(`the look-up of ${name}`, async () => {
      const id = await docker.ok(`ps -q --filter label=com.docker.swarm.service.name=${name}`)
      const log = await docker.ok(`logs ${id.trim()}`)
      return log.includes('done') && log
    })
  }

  await t.test('a task is listed from its start, unless it has a health check', async () => {
    assert.match(await firstLookUp('db'), /Address: 10\.70\.0\./)
    assert.match(await firstLookUp('slow', ['--health-cmd=false', '--health-start-period=1h']), /NXDOMAIN/)
  })

  await t.test("a task's host name resolves from its start", async () => {
    const create = 'service create -d --no-resolve-image --endpoint-mode dnsrr --network shop --name own'
    const flags = '--replicas 3 --restart-condition none'
    await docker.run([...`${create} ${flags} busybox sh -c`.split(' '), 'echo "self=$(hostname -i)"'])
    const lines = await eventually('three results', async () => {
      const found = (await docker.ok('service logs --raw own')).match(/^self=.*/gm) ?? []
      return found.length === 3 && found
    })
    for (const line of lines) assert.match(line, /^self=10\.70\.0\.\d+$/)
    await docker.ok('service rm own')
  })

  const plain = await run('plain', '--network shop --ip 10.70.0.200')
  await t.test('services resolve despite ndots, and other names go to the engine’s servers', async () => {
    await finds(plain, 'db', inShop)
    await finds(plain, 'a.example', outside)
    assert.match(await docker.ok('exec plain cat /etc/resolv.conf'), /^options.* ndots:2/m)
  })

  await t.test('--dns can name a server in the overlay network', async () => {
    await plain.call('serve', '0.0.0.0', '192.0.2.7')
    const custom = await run('custom', '--network shop --dns 10.70.0.200')
    await finds(custom, 'a.example', /^192\.0\.2\.7$/)
    await finds(custom, 'db', inShop)
  })

  await t.test('queries do not leave an internal network', async () => {
    await docker.ok('network create -d overlay --attachable --internal vault')
    await finds(await run('enclosed', '--network vault'), 'secret.example', /SERVFAIL/)
    assert.ok(!(await upstream.call('seen')).includes('secret.example'))
  })

  if (engine !== 'podman') {
    await t.test(
      'a container in a bridge network gains and loses the names of an overlay network',
      async () => {
        await docker.ok('network create --subnet 172.30.0.0/24 local')
        const both = await run('both', '--network local --network-alias nearby')
        await finds(both, 'db', /^[A-Z]+$/)
        await docker.ok('network connect shop both')
        const findsAll = async (peer: DnsPeer) => {
          await finds(peer, 'db', inShop)
          await finds(peer, 'nearby', /^172\.30\.0\.\d+$/)
          await finds(peer, 'a.example', outside)
        }
        await findsAll(both)
        await both.kill()
        await docker.ok('restart -t 0 both')
        const restarted = await peerIn('both')
        await findsAll(restarted)
        await docker.ok('network disconnect shop both')
        await finds(restarted, 'db', /^[A-Z]+$/)
        await finds(restarted, 'a.example', outside)
      },
    )

    await t.test(
      'a firewall in the container needs to allow only the addresses that Docker uses',
      async () => {
        const watched = await run('watched', '--network shop')
        const pid = await host.pidOf('watched')
        for (const rule of ['-d 127.0.0.1,127.0.0.11 -j ACCEPT', '-o lo -j DROP'])
          host.run(`nsenter --net --target ${pid} iptables -A OUTPUT ${rule}`)
        await finds(watched, 'db', inShop)
        await finds(watched, 'a.example', outside)
      },
    )

    await t.test('a container of the default bridge can publish port 53, and connect later', async () => {
      await run('late', hasOwnServer ? '-p 53:53/udp' : `-p ${host.address}:53:53/udp`)
      await docker.ok('network connect shop late')
      assert.match(await docker.ok('exec late nslookup -type=a db'), /Address: 10\.70\.0\./)
      // It takes the host's own queries, so each later pull would wait for a timeout.
      await docker.ok('rm -f late')
    })
  }

  if (cluster === undefined) return

  /** Creates a service, and waits for its task. @returns its container. */
  const startService = async (name: string, flags: string) => {
    const create = `service create -d --no-resolve-image --stop-signal KILL --name ${name}`
    await docker.ok(`${create} ${flags} busybox nc -ll -p 80 -e true`)
    const ps = `ps --filter label=com.docker.swarm.service.name=${name} --format {{.ID}},{{.Names}}`
    const found = await eventually(`a task of ${name}`, async () => (await docker.ok(ps)).trim() || false)
    const [id = '', containerName = ''] = found.split(',')
    return { id, name: containerName }
  }

  await t.test('no name of a site resolves for another site', async () => {
    await docker.ok('network create -d overlay --subnet 10.71.0.0/24 skep-http')
    const victim = await startService('victim', '-l skep.http=victim.test:80')
    const slotted = await startService(
      'slotted',
      '-l skep.http=slotted.test:80 --hostname web-{{.Task.Slot}}',
    )
    const thief = await startService(
      'thief',
      '-l skep.http=thief.test:80 -l skep.container-name=bank --hostname api.pay.example --network name=shop,alias=pay',
    )
    const addressOf = async ({ id }: typeof thief) =>
      /10\.71\.0\.\d+/.exec(await docker.ok(`exec ${id} ip -4 addr`))?.[0] ?? assert.fail()
    const reverse = async (container: string, address: string) =>
      (await docker.run(['exec', container, 'nslookup', address])).stdout
    const peer = await peerIn(victim.id)
    const names = [thief.name, thief.id, 'thief', 'tasks.thief', 'pay', 'bank']
    for (const name of names) {
      await eventually(`${name} in shop`, async () => inShop.test(await plain.call('ask', name)))
      // With `ndots`, Docker gives an empty answer for an unknown name without a dot.
      for (const spelling of [name, `${name}.skep-http`]) await finds(peer, spelling, /^(NXDOMAIN|NOERROR)$/)
    }
    await finds(plain, 'api.pay.example', inShop)
    await finds(peer, 'api.pay.example', outside)
    assert.doesNotMatch(await reverse(victim.id, await addressOf(thief)), /thief/)
    // The engine knows the address only of a site that has no other network.
    const slottedNames = ['web-1', slotted.name, slotted.id]
    for (const name of slottedNames) await finds(peer, name, /^(NXDOMAIN|NOERROR)$/)
    assert.doesNotMatch(await reverse(victim.id, await addressOf(slotted)), /slotted/)
    assert.match(await docker.ok(`exec ${thief.id} hostname -i`), /^10\.7[01]\.0\./)
    for (const site of [victim, slotted])
      assert.equal((await docker.ok(`exec ${site.id} hostname -i`)).trim(), await addressOf(site))
    // `hostname -i` of BusyBox hides an address in the form `::ffff:10.71.0.2`, which other programs cannot bind.
    assert.doesNotMatch(await docker.ok(`exec ${victim.id} cat /etc/hosts`), /::ffff:/)

    const engineNetworks = async () =>
      (await host.docker.ok('network ls --format {{.Name}}')).match(/^skep-http.*/gm) ?? []
    if (engine !== 'podman') {
      // The control: a container that shares a site's engine network.
      const shared = (await engineNetworks()).find((name) => name.endsWith(slotted.name.split('.')[2] ?? ''))
      const address = engine === 'docker' ? 'ip=10.71.0.200' : 'driver-opt=skep.address=10.71.0.200/24'
      const network = `name=${shared},${address}`
      await host.docker.ok(`run -d --name sharing --network ${network} busybox sleep 9999`)
      const sharing = await peerIn('sharing')
      for (const name of slottedNames) await finds(sharing, name, /^10\.71\.0\.\d+$/)
      assert.match(await reverse('sharing', await addressOf(slotted)), /slotted/)
      await sharing.kill()
      await host.docker.ok('rm -f sharing')
    }
    assert.equal(await docker.ok('network ls -f name=skep-http --format {{.Name}}'), 'skep-http\n')
    await peer.kill()
    await docker.ok('service rm victim slotted thief')
    await eventually('the end of their engine networks', async () => (await engineNetworks()).length === 0)
  })

  await t.test('the host names that a deployer may choose freely resolve for no other stack', async () => {
    await docker.ok('network create -d overlay other')
    const ways = {
      meshed: '-p 80 --network other',
      direct: '-p mode=host,target=80',
      bridged: '--init=false',
    }
    const started = Object.entries(ways).map(([name, flags]) =>
      startService(name, `--hostname ${name}.example ${flags}`),
    )
    await Promise.all(started)
    for (const name of Object.keys(ways)) await finds(plain, `${name}.example`, outside)
    // The control: only an administrator may name a task that joins the gateway network by itself.
    await startService('gated', '-p 80 --hostname gated.example')
    await finds(plain, 'gated.example', engine === 'podman' ? outside : /^172\./)
    await docker.ok(`service rm gated ${Object.keys(ways).join(' ')}`)
  })

  const { skepd } = cluster.node(1)
  await t.test('names resolve while the manager is locked', async () => {
    await skepd.restart()
    assert.match(await docker.fails('node ls'), /unlock/)
    await finds(plain, 'db', inShop)
    await finds(plain, 'a.example', outside)
  })
}
