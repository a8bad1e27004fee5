import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { second } from '../../../src/model/text/duration.js'
import { nodeAddress } from '../../../src/worker/dataplane/addresses.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { ImageRoot } from '../../lib/images/image.js'
import { needs } from '../../lib/needs.js'
import { assertShows, commandsOf } from '../../lib/clients/page-commands.js'
import type { TrafficClient } from '../../lib/network/traffic.js'
import { NetworkBed } from '../../lib/labs/network-bed.js'

/** The addresses of the client outside the swarm. */
const outside4 = '10.201.0.254'
const outside6 = 'fd77::fe'
/** The address of each host in its `docker_gwbridge`. Servers see it in place of local clients and IPv6 clients. */
const gateway = '172.18.0.1'

interface Client {
  readonly name: string
  readonly ask: Pick<TrafficClient, 'ask'>
  /** The host that the client runs on. Absent for the client outside the swarm. */
  readonly host?: Host
}

suite(
  'the network between hosts with different engines',
  { skip: needs('cli', 'engine', 'podman', 'nftables') },
  () => {
    let bed: NetworkBed
    before(async () => {
      bed = await NetworkBed.create()
      await bed.manager.ok('network create -d overlay --attachable --ipv6 app')
      const ports = '-p 8080:80 -p 8080:80/udp'
      await bed.manager.ok(
        `service create -q -d --name web --mode global --network name=app,alias=site --hostname {{.Node.Hostname}} ${ports} whoami`,
      )
    })
    after(() => bed?.stop())

    /** Returns a client of each kind on each host, and the client outside the swarm. */
    const allClients = async (): Promise<readonly Client[]> => {
      const onHosts = bed.hosts.all.map(async (host) => {
        const docker = bed.at(host)
        await docker.ok('network create --ipv6 --subnet 172.29.0.0/16 --subnet fd29::/64 plain')
        await docker.ok('run -d --name plain --network plain whoami')
        const task = await bed.clientIn(await bed.taskOf('web', host), host)
        const plain = await bed.clientIn('plain', host)
        return [
          { name: host.name, ask: host, host },
          { name: `a task of ${host.name}`, ask: task, host },
          { name: `a container on a bridge of ${host.name}`, ask: plain, host },
        ]
      })
      return [{ name: 'a client outside', ask: bed.outside }, ...(await Promise.all(onHosts)).flat()]
    }

    /** Returns the source address that a server sees when `client` connects to `address` of the node `entry`. */
    const sourceOf = ({ host }: Client, entry: Host, address: string): string =>
      host === entry || address.includes(':') ? gateway : (host?.address ?? outside4)

    test('every client reaches every task through every node', async () => {
      const clients = await allClients()
      for (const host of bed.hosts.all) await bed.balances(host, 8080)
      const wrong: string[] = []
      // Nodes balance round-robin, so without other traffic, N connections reach each of N tasks once.
      const enterAt = async (entry: Host) => {
        for (const client of clients) {
          const local = client.ask === entry ? ['127.0.0.1', '::1'] : []
          const ipv6 = client.name.startsWith('a task') ? [] : [entry.address6]
          for (const address of [entry.address, ...ipv6, ...local]) {
            for (const protocol of ['tcp', 'udp'] as const) {
              const asked = bed.hosts.all.map(() => client.ask.ask(address, 8080, protocol, 5000))
              const responses = (await Promise.all(asked)).map((response) => response ?? 'nothing').sort()
              const isRight = responses.every((response, at) => {
                const [task, source] = response.split(' ')
                return task === `node-${at + 1}` && source === sourceOf(client, entry, address)
              })
              if (!isRight)
                wrong.push(`${client.name} to ${address} over ${protocol}: ${responses.join(', ')}`)
            }
          }
        }
      }
      await Promise.all(bed.hosts.all.map(enterAt))
      assert.deepEqual(wrong, [])
    })

    const numbers = [1, 2, 3] as const
    /** The expected responses from all addresses of a global service, whose tasks each have two addresses. */
    const everyTask = (prefix: string) =>
      numbers.flatMap((number) => [`${prefix}${number}`, `${prefix}${number}`]).join(' ')
    const create = (flags: string) => bed.manager.ok(`service create -q -d ${flags} whoami`)
    /** Runs a standalone container on each host. Its host name is `name` plus the host's number. */
    const runOnAll = (name: string, flags: (number: number) => string) =>
      Promise.all(
        bed.hosts.all.map((host) =>
          bed
            .at(host)
            .ok(`run -d --name ${name} --hostname ${name}-${host.number} ${flags(host.number)} whoami`),
        ),
      )

    test('a service responds at its virtual IPs on every node and sees the address of its client', async () => {
      for (const host of bed.hosts.all) {
        const task = await bed.taskOf('web', host)
        await bed.finds(task, host, { 'tasks.web': everyTask('node-') })
        const client = await bed.clientIn(task, host)
        const [vips = [], site, own = []] = await bed.lookUp(task, host, ['web', 'site', task])
        assert.equal(vips.length, 2)
        assert.deepEqual(site, vips)
        for (const [at, vip] of vips.entries()) {
          for (const protocol of ['tcp', 'udp'] as const) {
            const asked = numbers.map(() => client.ask(vip, 80, protocol, 5000))
            const responses = (await Promise.all(asked)).map((response) => response ?? 'nothing').sort()
            // A task that connects to itself sees the gateway as the source. Otherwise, its replies would bypass the
            // NAT.
            const desired = numbers.map((task) =>
              task === host.number ? responses[task - 1] : `node-${task} ${own[at]}`,
            )
            assert.deepEqual(responses, desired)
            assert.match(responses[host.number - 1] ?? '', new RegExp(`^node-${host.number} `))
          }
        }
      }
    })

    test('the host arrives from a task’s default gateway, as in Docker’s swarm', async () => {
      for (const host of bed.hosts.all) {
        const routes = await bed.at(host).ok(`exec ${await bed.taskOf('web', host)} ip route`)
        assert.equal(
          /^default via (\S+)/m.exec(routes)?.[1],
          sourceOf({ name: '', ask: host, host }, host, '127.0.0.1'),
        )
      }
    })

    test('a task is the gateway of a task on another node', async (t) => {
      await create(
        '--name vpn --mode global --network app --cap-add NET_ADMIN --hostname vpn-{{.Node.Hostname}}',
      )
      t.after(() => bed.manager.ok('service rm vpn'))
      const [near, far] = [bed.hosts.host(1), bed.hosts.host(2)]
      const [client, router] = [await bed.taskOf('vpn', near), await bed.taskOf('vpn', far)]
      const findAddress = async (host: Host, task: string) =>
        /inet ([\d.]+)/.exec(await bed.at(host).ok(`exec ${task} ip -4 address show eth0`))?.[1]
      await bed.at(far).ok(`exec ${router} ip address add 10.8.0.1/32 dev lo`)
      await bed.at(near).ok(`exec ${client} ip route add 10.8.0.0/24 via ${await findAddress(far, router)}`)
      const [inClient, own] = [await bed.clientIn(client, near), await findAddress(near, client)]
      await eventually(
        'the router to answer',
        async () => (await inClient.ask('10.8.0.1', 80, 'tcp', 1000)) === `vpn-node-2 ${own}`,
      )
    })

    test('services and containers have all their names on every node', async () => {
      await create(
        '--name pool --mode global --network app --endpoint-mode dnsrr --hostname pool-{{.Node.Hostname}}',
      )
      const desired: Record<string, string> = {
        'tasks.web': everyTask('node-'),
        'tasks.pool': everyTask('pool-node-'),
        pool: everyTask('pool-node-'),
      }
      const names = new Map<string, string>()
      for (const host of bed.hosts.all) {
        const id = await bed.taskOf('pool', host)
        const hostname = `pool-node-${host.number}`
        const name = (await bed.at(host).ok(`inspect --format {{.Name}} ${id}`)).trim().replace('/', '')
        for (const one of [id, name, hostname, `${hostname}.app`]) desired[one] = `${hostname} ${hostname}`
        names.set(id, name)
      }
      for (const host of bed.hosts.all) {
        const task = await bed.taskOf('web', host)
        await bed.finds(task, host, desired)
        const addresses = await bed.lookUp(task, host, [...names.keys()])
        const pointers = await bed.lookUp(task, host, addresses.flat())
        assert.deepEqual(
          pointers,
          [...names.values()].flatMap((name) => [[`${name}.app`], [`${name}.app`]]),
        )
      }
    })

    test('standalone containers are members of attachable networks', async () => {
      await runOnAll('box', (number) => `--network app --network-alias db${number} -p 8089:80`)
      const desired = Object.fromEntries(
        numbers.flatMap((number) =>
          [`box-${number}`, `db${number}`].map((name) => [name, `box-${number} box-${number}`]),
        ),
      )
      for (const host of bed.hosts.all) {
        for (const from of [await bed.taskOf('web', host), 'box']) await bed.finds(from, host, desired)
        assert.equal(await bed.outside.ask(host.address, 8089, 'tcp', 5000), `box-${host.number} ${outside4}`)
        const { web = '' } = await bed.whoIs('box', host, ['web'])
        assert.match(web, /^node-\d node-\d$/)
      }
    })

    test('networks are isolated from each other, and internal networks from everything else', async () => {
      const port = 7000
      await bed.hosts.outside.serve(port)
      for (const [network, flag] of [
        ['other', '--attachable'],
        ['inner', '--attachable --internal'],
      ] as const) {
        await bed.manager.ok(`network create -d overlay ${flag} ${network}`)
        await runOnAll(network, () => `--network ${network}`)
        const member = bed.hosts.host(2)
        const client = await bed.clientIn(network, member)
        const hostnames = numbers.map((number) => `${network}-${number}`)
        const members = Object.fromEntries(hostnames.map((name) => [name, name]))
        await bed.finds(network, member, { ...members, web: '', pool: '', 'box-1': '' })

        const task = await bed.taskOf('web', member)
        const [[foreign = ''] = []] = await bed.lookUp(task, member, ['tasks.web'])
        const [[own = ''] = []] = await bed.lookUp(network, member, [`${network}-1`])
        assert.equal(await client.ask(foreign, 80), undefined)
        assert.equal(await (await bed.clientIn(task, member)).ask(own, 80), undefined)

        const timeoutMs = network === 'other' ? 5000 : 1000
        const responses = await Promise.all([
          client.ask(outside4, port, 'tcp', timeoutMs),
          client.ask(member.address, 8080, 'tcp', timeoutMs),
          client.ask(bed.hosts.host(1).address, 8080, 'tcp', timeoutMs),
        ])
        const isReached = responses.map((response) => response !== undefined)
        assert.deepEqual(new Set(isReached), new Set([network === 'other']), responses.join())
      }
    })

    test('IPv6 clients reach a server that listens only for IPv4, also while skepd is suspended', async () => {
      await create('--name old --mode global -p 8099:80 -e IPV4_ONLY=1')
      const { all } = bed.hosts
      for (const host of all) await bed.balances(host, 8099)
      for (const host of all) bed.skepd(host).signal('SIGSTOP')
      try {
        for (const { address6 } of all) {
          const responses = new Set(await bed.outside.call('requests', all.length, address6, 8099))
          assert.deepEqual(
            [...responses].map((line) => line.split(' ')[1]),
            all.map(() => gateway),
          )
        }
      } finally {
        for (const host of all) bed.skepd(host).signal('SIGCONT')
      }
      // These clients would bypass DOCKER-USER, so a rule there closes the port for them.
      const host = bed.hosts.host(1)
      const rule = 'DOCKER-USER -i eth0 -p tcp --dport 8099 -j DROP'
      host.run(`iptables -I ${rule}`)
      await eventually('IPv6 to close', () => bed.outside.isRefused(host.address6, 8099))
      host.run(`iptables -D ${rule}`)
      await eventually('IPv6 to open', () => bed.outside.ask(host.address6, 8099))
      await bed.manager.ok('service rm old')
    })

    test("a health check runs early on each engine, but not during a server's init, and never counts as failed", async () => {
      // The check fails more often than its retries allow, and forever if it has run during the init.
      const check = 'test ! -e /init || touch /soon; echo >>/runs; test ! -e /soon -a $(wc -l </runs) -gt 4'
      const config = {
        Cmd: ['sh', '-c', 'touch /init; sleep 2; rm /init; exec httpd -f'],
        StopSignal: 'SIGKILL',
        ExposedPorts: { '80/tcp': {} },
        Healthcheck: { Test: ['CMD-SHELL', check], Interval: 3600 * second },
      }
      const archive = new ImageRoot().save('checked:latest', config, bed.hosts.host(1).dir)
      await Promise.all(bed.hosts.all.map(({ docker }) => docker.ok(`load -i ${archive}`)))
      const own = '-p 8097:80 --health-cmd true --health-interval 1h'
      for (const [name, flags] of Object.entries({ inherited: '--network app', own }))
        await bed.manager.ok(`service create -q -d --name ${name} --mode global ${flags} checked`)
      await eventually('the first task of both services on each host', async () => {
        const states = await bed.manager.ok(
          'service ps --format {{.CurrentState}},{{.Name}},{{.Node}} inherited own',
        )
        assert.match(states, /^(Running .*\n){6}$/)
        return true
      })
      await bed.manager.ok('service rm inherited own')
    })

    test('a crash after an early health check fails the update, which the CLI reports', async () => {
      const flags = '--health-cmd true --update-monitor 100ms --stop-signal KILL'
      await bed.manager.ok(`service create -q --name late ${flags} busybox sleep 1000`)
      const { code, stdout, stderr } = await bed.manager.run([
        'service',
        'update',
        '--args',
        'sleep 8',
        'late',
      ])
      assert.equal(code, 1, stdout)
      assert.match(stderr, /update paused/)
      await bed.manager.ok('service rm late')
    })

    test('an update keeps a host port on each engine', async () => {
      await create(
        '--name kept --mode global --network app --update-monitor 100ms -p mode=host,published=8096,target=80',
      )
      const answer = () =>
        Promise.all(
          bed.hosts.all.map(({ address }) => eventually('an answer', () => bed.outside.ask(address, 8096))),
        )
      await answer()
      await bed.manager.ok('service update -q -d --force --update-parallelism 0 kept')
      const state = await eventually(
        'the end of the update',
        async () => /completed|paused/.exec(await bed.manager.ok('service inspect kept'))?.[0],
      )
      assert.equal(state, 'completed', await bed.manager.ok('service ps --no-trunc kept'))
      await answer()
      await bed.manager.ok('service rm kept')
    })

    test('a service without tasks refuses at once', async () => {
      await create('--name empty --replicas 0 --network app -p 8081:80')
      const [{ Endpoint }] = (await bed.manager.json('service inspect empty')) as [
        { Endpoint: { VirtualIPs: { Addr: string }[] } },
      ]
      const [, ...vips] = Endpoint.VirtualIPs.map(({ Addr }) => Addr.split('/')[0] ?? '')
      assert.equal(vips.length, 2)
      for (const host of bed.hosts.all) {
        const client = await bed.clientIn(await bed.taskOf('web', host), host)
        for (const vip of vips)
          await eventually(`${host.name} to refuse at ${vip}`, () => client.isRefused(vip, 80))
        for (const address of [host.address, host.address6])
          await eventually(`${address} to refuse`, () => bed.outside.isRefused(address, 8081))
      }
    })

    /** Returns the responses that the outside client gets from a port of each node, over IPv4 and IPv6. */
    const seenOutside = async (port: number) => {
      const addresses = bed.hosts.all.flatMap(({ address, address6 }) => [address, address6])
      const asked = addresses.map(async (address) => {
        if (await bed.outside.isRefused(address, port)) return 'refused'
        return (await bed.outside.ask(address, port, 'tcp', 5000)) ?? 'nothing'
      })
      return Promise.all(asked)
    }

    test("a service's labels set the addresses that it is published on, and the client address that it sees", async () => {
      const on = '--constraint node.hostname==node-2 --network app --hostname'
      await create(`${on} host --name host -p mode=host,target=80,published=8090`)
      await create(`${on} local --name local --label skep.ingress=local -p 8091:80`)
      await create(`${on} snat --name snat --label skep.ingress=snat -p 8092:80`)
      await create(`${on} some --name some --label skep.publish-addr=127.0.0.1,fd77::/64 -p 8093:80`)
      const no = 'refused'
      const desired = {
        8090: [no, no, `host ${outside4}`, `host ${gateway}`, no, no],
        8091: [no, no, `local ${outside4}`, `local ${gateway}`, no, no],
        8092: numbers.flatMap((number) => [`snat ${nodeAddress(number)}`, `snat ${nodeAddress(number)}`]),
        8093: numbers.flatMap(() => [no, `some ${gateway}`]),
      }
      for (const [port, responses] of Object.entries(desired)) {
        await eventually(`the right responses at port ${port}`, async () => {
          assert.deepEqual(await seenOutside(Number(port)), responses)
          return true
        })
      }
    })

    /** Runs `skep deploy` on a Compose file. */
    const deploy = async (stack: string, text: string, ...flags: readonly string[]) => {
      const directory = mkdtempSync(join(tmpdir(), 'skep-network-'))
      const file = join(directory, 'compose.yaml')
      writeFileSync(file, text)
      const result = await bed.skep(bed.hosts.host(1), 'deploy', '-c', file, ...flags, stack)
      rmSync(directory, { recursive: true })
      return result
    }
    const onFirst = 'image: whoami, deploy: { placement: { constraints: [node.hostname==node-1] } }'

    test("a name prefers the task's own stack, and the status knows the doctor's findings", async () => {
      const one = bed.hosts.host(1)
      one.run('ip route add 10.77.0.0/16 dev lo')
      await bed.manager.ok('network create -d overlay --subnet 10.77.1.0/24 common')
      const stack = (name: string, network: string) => `networks: { common: { external: true } }
services:
  app: { ${onFirst}, networks: [default, common] }
  db: { ${onFirst}, hostname: ${name}-db, networks: [${network}] }`
      const results = await Promise.all([
        deploy('live', stack('live', 'common')),
        deploy('trial', stack('trial', 'default')),
      ])
      for (const { code, stderr } of results) {
        assert.equal(code, 0, stderr)
        assert.match(stderr, /on node-1: network common \(10.77.1.0\/24\) overlaps with 10.77.0.0\/16/)
      }
      const [live, trial] = [await bed.taskOf('live_app', one), await bed.taskOf('trial_app', one)]
      await bed.finds(live, one, { db: 'live-db' })
      await bed.finds(trial, one, { db: 'trial-db', 'tasks.db': 'trial-db', live_db: 'live-db' })
      await bed.manager.ok('service scale -d trial_db=0')
      await bed.finds(trial, one, { db: '', live_db: 'live-db' })
      await bed.manager.ok('service rm live_app live_db trial_app trial_db')
      one.run('ip route del 10.77.0.0/16 dev lo')
    })

    test('skep deploy refuses a port that a program or a container of any host has', async () => {
      const two = bed.hosts.host(2)
      await two.serve(23)
      await two.docker.ok('run -d --name forgotten -p 127.0.0.1:24:80 whoami')
      const publish = (port: string, ...flags: readonly string[]) =>
        deploy('git', `services:\n  ssh: { ${onFirst}, ports: [${port}] }`, ...flags)
      for (const [port, reason] of [
        ['23:80', /compose.yaml:2: services.ssh.ports: port 23\/tcp is already in use by \w+ on node-2/],
        ['24:80', /port 24\/tcp is already in use by a container on node-2, at 127.0.0.1/],
      ] as const) {
        const { code, stderr } = await publish(port)
        assert.match(stderr, reason)
        assert.equal(code, 1)
      }
      assert.equal(await bed.manager.ok('service ls -q --filter name=git_'), '')
      const free = await publish(
        '127.0.0.2:24:80, 24:80/udp, { published: 23, target: 80, mode: host }',
        '--dry-run',
      )
      assert.equal(free.code, 10, free.stderr)
      await two.docker.ok('rm -f forgotten')
    })

    test('a program of a host keeps its port while it restarts, and the status fails', async () => {
      const two = bed.hosts.host(2)
      const program = await two.serve(22)
      await create('--name ssh --hostname ssh --constraint node.hostname==node-2 -p 22:80')
      await eventually('the other nodes to publish the port', async () => {
        const ofTask = [`ssh ${outside4}`, `ssh ${gateway}`]
        const ofProgram = [`host-2 ${outside4}`, `host-2 ${outside6}`]
        assert.deepEqual(await seenOutside(22), [...ofTask, ...ofProgram, ...ofTask])
        return true
      })
      const { stdout } = await bed.skep(two, 'doctor', '--network')
      assert.match(stdout, /Port 22\/tcp is not published on this node: another program has it/)
      const status = () => bed.skep(bed.hosts.host(1), 'status', 'ssh')
      await eventually('the status to fail', async () => {
        const shown = await status()
        return shown.code !== 0 && shown.stdout.includes('on node-2: Port 22/tcp is not published')
      })

      program.signal('SIGKILL')
      await program.exit()
      // With each new port, the node tries to reserve the others again.
      await bed.manager.ok('service update -d --publish-add 2222:80 ssh')
      await eventually('the new port', () => bed.outside.ask(two.address, 2222))
      const restarted = await two.serve(22)
      assert.equal(await bed.outside.ask(two.address, 22), `host-2 ${outside4}`)

      restarted.signal('SIGKILL')
      await restarted.exit()
      await bed.manager.ok('service update --detach --force ssh')
      await eventually(
        'the service to get the port',
        async () => (await bed.outside.ask(two.address, 22)) === `ssh ${outside4}`,
      )
      await eventually('the status to pass', async () => (await status()).code === 0)
    })

    test('docker shows ports and peers', async () => {
      const two = bed.hosts.host(2)
      assert.match(await bed.at(two).ok('ps --filter name=host.1'), /0\.0\.0\.0:8090->80\/tcp/)
      assert.match(await bed.manager.ok('service ps host'), /\*:8090->80\/tcp/)
      assert.match(await bed.manager.ok('service ls'), /\*:8080->80\/tcp, \*:8080->80\/udp/)
      const [app] = (await bed.manager.json('network inspect app')) as [{ Peers: { IP: string }[] }]
      assert.deepEqual(
        app.Peers.map(({ IP }) => IP).sort(),
        bed.hosts.all.map(({ address }) => address),
      )
    })

    test('the stack in docs/reference/networks.md responds as the page shows', async () => {
      const [deploy] = commandsOf('docs/reference/networks.md', 'docker stack deploy')
      const created = await bed.manager.ok(deploy.text.replace(/^docker /, ''))
      // The CLI creates objects of one kind in random order.
      assertShows(deploy, created, (text) => text.split('\n').sort().join('\n'))
      await eventually('all tasks of the stack to run', async () => {
        const states = await bed.manager.ok(
          'stack ps -f desired-state=running --format {{.CurrentState}} visits',
        )
        return /^(Running .*\n){4}$/.test(states)
      })
      for (const visit of commandsOf('docs/reference/networks.md', ':8000/')) {
        await eventually('the stack to respond', async () => {
          const response = await bed.hosts.outside.exec(
            'env',
            'no_proxy=10.201.0.1',
            'timeout',
            '10',
            'sh',
            '-c',
            visit.text,
          )
          // Any node may respond, and failed attempts may count as visits.
          assertShows(visit, response, (text) => text.replace(/\d+: node-\d/, 'N: NODE'))
          return true
        })
      }
    })

    test(
      'in a swarm without encryption, an encrypted network sends no plaintext',
      { skip: needs('wireguard') },
      async () => {
        const declined = await bed.skep(bed.hosts.host(1), 'label', 'skep.encrypt=off')
        assert.equal(declined.code, 0, declined.stderr)
        await bed.manager.ok('network create -d overlay --attachable --opt encrypted secret')
        const count = async (network: string) => {
          const text = await bed.manager.ok(`network inspect ${network}`)
          const vni = /"(\d+)"/.exec(text.slice(text.indexOf('vxlanid_list":')))?.[1]
          return `udp dport 4789 @th,96,24 ${vni} counter name ${network}`
        }
        const counters = 'counter app {}\ncounter secret {}\n'
        const rules = `${await count('app')}\n${await count('secret')}\n`
        const chain = `chain forwarded { type filter hook forward priority 0\n${rules}}`
        await bed.hosts.outside.exec('nft', `table bridge plain {\n${counters}${chain}\n}`)

        await runOnAll('safe', () => '--network secret')
        const desired = Object.fromEntries(numbers.map((number) => [`safe-${number}`, `safe-${number}`]))
        for (const host of bed.hosts.all) await bed.finds('safe', host, desired)
        await bed.whoIs(await bed.taskOf('web', bed.hosts.host(1)), bed.hosts.host(1), ['tasks.web'])
        const counted = await bed.hosts.outside.exec('nft', 'list', 'counters')
        assert.match(counted, /counter secret \{\s+packets 0 /)
        assert.match(counted, /counter app \{\s+packets [1-9]/)
      },
    )
  },
)
