import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test, type TestContext } from 'node:test'
import { findManagerIp, orderPromotions, planAdd, type AddInput } from '../../../src/cli/host/add-plan.js'
import { newHostCommand } from '../../../src/cli/host/command.js'
import { examineHost, parseFacts, type HostInventory } from '../../../src/cli/host/facts.js'
import { compareReleases, findPackages, parsePackageNames } from '../../../src/cli/host/packages.js'
import { findNode, planRemove, type RemoveInput } from '../../../src/cli/host/remove-plan.js'
import { SshHost } from '../../../src/cli/host/ssh-host.js'
import { chooseDemoted, examineSwarm, tryPromotion, type NodeInventory } from '../../../src/cli/host/swarm.js'
import { explainWhyNotUpgraded, planUpgrade } from '../../../src/cli/host/upgrade-plan.js'
import { DaemonError } from '../../../src/client/daemon-client.js'
import { createContext, hasContext } from '../../../src/client/contexts.js'
import { findEndpoint } from '../../../src/client/endpoint.js'
import { isDestination } from '../../../src/model/nodes/ssh-destination.js'
import { replyTo } from '../../lib/api/replies.js'
import { host, member, node } from './host-fixture.js'

const packages = parsePackageNames([
  '/p/skep_1.0.0_amd64.deb',
  '/p/skep_1.1.0_amd64.deb',
  '/p/skep_1.1.0~rc.1_amd64.deb',
  '/p/skep-1.1.0-1.aarch64.rpm',
  '/p/skep-1.1.0-linux-amd64.tar.gz',
  '/p/skep_9;reboot_amd64.deb',
])

function scratch(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'skep-host-'))
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

describe('the plan of skep host add', () => {
  const leader = node(1, 'leader')
  const plan = (
    hosts: readonly HostInventory[],
    nodes: readonly NodeInventory[] = [],
    more: Partial<AddInput> = {},
  ) => {
    const newContext = nodes.length === 0 ? 'skep' : undefined
    const defaults = {
      packages,
      dataPort: 4789,
      tunnelPort: nodes.length === 0 ? undefined : 7946,
      userPort: undefined,
      isEncrypted: nodes.length === 0 ? undefined : true,
      hasBucketWitness: false,
      encrypt: true,
      newContext,
      advertiseAddr: undefined,
      onlyWorkers: false,
    }
    const { steps, notes, obstacles } = planAdd({ hosts, nodes, ...defaults, ...more })
    return {
      steps,
      kinds: steps.map(({ kind, destination }) => `${kind} ${destination}`).join(', '),
      text: [...steps.map(({ text }) => text), ...notes].join('\n'),
      obstacles: obstacles.join('\n'),
    }
  }

  test('three empty servers become three managers, after all have joined', () => {
    const { kinds, text, obstacles } = plan([host(1), host(2), host(3)])
    const installs = ['h1', 'h2', 'h3'].map((one) => `docker ${one}, skep ${one}, socket ${one}`).join(', ')
    assert.equal(kinds, `${installs}, init h1, context h1, join h2, join h3, promote h2, promote h3`)
    assert.match(text, /skep_1\.1\.0_amd64[^]*swarm at 203\.0\.113\.1\n[^]*of host-1 as 10\.0\.0\.2\n/)
    assert.doesNotMatch(text, /node promote/)
    assert.equal(obstacles, '')
  })

  test("new managers need the users' port open, and workers do not", () => {
    const hosts = [host(2), host(3)]
    assert.match(plan(hosts, [leader], { userPort: 2376 }).text, /open 2376\/tcp/)
    assert.doesNotMatch(plan(hosts, [leader], { userPort: 2376, onlyWorkers: true }).text, /2376/)
  })

  const rebuild = { source: { url: '/backups', key: '', credentials: '' }, context: 'skep' }

  test('a rebuild frees the old names before hosts join, and restores the data when all have', () => {
    const { kinds, text } = plan([host(1), host(2), host(3)], [], { rebuild })
    assert.match(
      kinds,
      /socket h3, restore h1, replace h1, join h2, join h3, promote h2, promote h3, data h1$/,
    )
    assert.match(text, /old hosts must be off/)
  })

  test("a rebuild's plan has no secret, because it is printed as JSON", () => {
    const source = { url: '/backups', key: 'hunter2', credentials: 'PASSWORD=hunter2' }
    const { steps, kinds } = plan([host(1)], [], { rebuild: { ...rebuild, source } })
    assert.match(kinds, /restore h1/)
    assert.doesNotMatch(JSON.stringify(steps), /hunter2/)
  })

  test('an interrupted rebuild continues, also on a manager that is still locked', () => {
    assert.equal(plan([member(1)], [leader], { rebuild }).kinds, 'replace h1, data h1')
    const { kinds, obstacles } = plan([member(1, { state: 'locked', nodeId: '' })], [], { rebuild })
    assert.deepEqual([kinds, obstacles], ['restore h1, replace h1, data h1', ''])
    assert.match(plan([host(1, { engine: 'active' })], [], { rebuild }).obstacles, /swarm of Docker/)
  })

  test('it never makes two managers, or more than three', () => {
    const promoted = (...args: Parameters<typeof plan>) =>
      plan(...args).kinds.match(/(?<=promote )\w+/g) ?? []
    const fresh = [host(4), host(5), host(6)]
    assert.deepEqual(promoted([host(1), host(2)]), [])
    assert.deepEqual(promoted(fresh, [leader]), ['h4', 'h5'])
    assert.deepEqual(promoted(fresh, [leader, node(2, 'manager')]), ['h4'])
    assert.deepEqual(promoted(fresh, [leader, node(2, 'manager'), node(3, 'witness')]), [])
    assert.deepEqual(promoted(fresh, [leader, ...[2, 3, 7].map((n) => node(n, 'manager'))]), [])
    assert.deepEqual(promoted(fresh, [leader], { onlyWorkers: true }), [])
  })

  test('it reaches three managers from whatever earlier runs have left', () => {
    const [two, three] = [node(2, 'worker'), node(3, 'worker')]
    assert.match(plan([member(2), host(3)], [leader, two]).kinds, /join h3, promote h2, promote h3$/)
    assert.match(plan([host(3)], [leader, two]).kinds, /join h3, promote h3, promote h2$/)
    const rest = (...others: NodeInventory[]) => plan([member(2), member(3)], [leader, ...others]).kinds
    assert.equal(
      rest(two, { ...three, promotion: undefined, isUp: false }),
      'label h3, promote h2, promote h3',
    )
    assert.equal(rest(two, three), 'promote h2, promote h3')
    assert.equal(rest({ ...two, role: 'manager', isUp: false }, three), 'promote h2, promote h3')
    assert.equal(rest(node(2, 'manager'), three), 'promote h3')
    assert.equal(rest(node(2, 'manager'), node(3, 'manager')), '')
    assert.equal(plan([member(2, { state: 'pending', nodeId: '' })], [leader]).kinds, 'leave h2, join h2')
  })

  test('it promotes no worker that must stay one, has joined by hand, is down or is drained', () => {
    for (const facts of [
      { promotion: 'never' },
      { promotion: undefined },
      { isUp: false },
      { isActive: false },
    ]) {
      const { kinds, text } = plan([host(3)], [leader, node(2, 'worker', facts)])
      assert.doesNotMatch(kinds, /promote/)
      assert.match(text, /docker node promote/)
    }
    assert.equal(plan([member(2)], [leader, node(2, 'worker')], { onlyWorkers: true }).kinds, 'label h2')
  })

  test("it suggests the bucket's vote for the second server, and makes that one a manager if the label is set", () => {
    const suggestion = /skep label skep.witness=bucket.*skep host add h2/
    assert.match(plan([host(2)], [leader]).text, suggestion)
    assert.match(plan([host(1), host(2)]).text, suggestion)
    assert.doesNotMatch(plan([host(1), host(2), host(3)]).text, /witness/)
    assert.doesNotMatch(plan([host(2)], [leader], { onlyWorkers: true }).text, /witness/)

    const { kinds, text } = plan([host(2)], [leader], { hasBucketWitness: true })
    assert.match(kinds, /join h2, promote h2$/)
    assert.doesNotMatch(text, /witness|node promote/)
  })

  test('a refused node gets another try whenever it is named', () => {
    const nodes = [leader, node(2, 'worker'), node(3, 'worker', { promotion: 'refused' })]
    assert.equal(plan([member(3)], nodes).kinds, 'promote h3, promote h2')
    assert.equal(plan([member(2)], nodes).kinds, '')
    assert.equal(plan([], nodes).kinds, '')
    assert.equal(plan([member(3)], nodes, { onlyWorkers: true }).kinds, 'label h3')
  })

  test('the promotions that may be refused go first', () => {
    const nodes = [
      node(2, 'worker'),
      node(3, 'worker', { ip: '203.0.113.3' }),
      node(4, 'worker', { ip: '203.0.113.4', promotion: 'refused' }),
    ]
    const steps = nodes.map(({ id, destination }) => ({ nodeId: id, destination }))
    const ordered = orderPromotions(steps, { hosts: [member(2), member(3), member(4)], nodes })
    assert.deepEqual(ordered, steps.toReversed())
  })

  test('it takes back its own promotion if that leaves two managers', () => {
    const two = [leader, node(2, 'manager'), node(3, 'worker')]
    assert.equal(chooseDemoted(two, new Set(['id2']))?.id, 'id2')
    assert.equal(chooseDemoted(two, new Set()), undefined)
    assert.equal(chooseDemoted([...two, node(4, 'manager')], new Set(['id2'])), undefined)
  })

  test('a host cannot become the login of a manager by posing as it', () => {
    const nodes = [{ ...leader, promotion: undefined }]
    assert.equal(plan([member(9, { nodeId: 'id1' })], nodes).kinds, '')
    assert.equal(plan([member(1)], nodes, { newContext: 'skep' }).kinds, 'label h1, context h1')
  })

  test('a user with sudo joins the groups before it gets a context', () => {
    assert.match(plan([host(1, { user: 'admin', isInGroup: '' })]).kinds, /groups h1, init h1, context h1/)
  })

  test('a host builds its package only if there is none', () => {
    const buildable = packages.map((file) => ({ ...file, source: '/clone' }))
    assert.match(plan([host(1)], [], { packages: buildable }).text, /Skep 1\.1\.0, built there .* \/clone/)
    assert.doesNotMatch(plan([host(1)], [], { packages: [...packages, ...buildable] }).text, /built/)
  })

  test('a second run has no steps, and needs no package', () => {
    const { text, obstacles } = plan([member(1), member(2)], [leader, node(2, 'worker')], { packages: [] })
    assert.deepEqual([text, obstacles], ['', ''])
  })

  test('it continues an interrupted run', () => {
    const installed = host(2, { release: '1.0.0', engine: 'inactive', state: 'inactive', socket: 'free' })
    assert.equal(
      plan([member(1), installed], [leader], { newContext: 'skep' }).kinds,
      'socket h2, context h1, join h2',
    )
  })

  test("a host with containers keeps its socket, and the context names skepd's own", () => {
    const urlOf = (first: HostInventory) => plan([first]).steps.find((step) => step.kind === 'context')?.url
    const busy = host(1, { engine: 'inactive' })
    assert.equal(plan([busy]).kinds, 'skep h1, init h1, context h1')
    assert.equal(urlOf(busy), 'ssh://h1/var/lib/skep/skepd.sock')
    assert.equal(urlOf(host(1)), 'ssh://h1')
  })

  test("a host in Docker's swarm mode gets only the package", () => {
    const { kinds, text } = plan([
      host(1, { engine: 'active', socket: 'free' }),
      host(2, { engine: 'locked' }),
    ])
    assert.equal(kinds, 'skep h1, skep h2')
    assert.match(text, /runs on host-1, host-2.*`skep migrate`/)
    assert.doesNotMatch(text, /ufw/)
  })

  test("the package fits the host, and has the swarm's version", () => {
    assert.match(plan([host(2)], [leader]).text, /skep_1\.0\.0_amd64\.deb/)
    assert.match(plan([host(1, { format: 'rpm', architecture: 'aarch64' })]).text, /1\.1\.0-1\.aarch64\.rpm/)
  })

  test("Docker's package fits the distribution, and only Debian counts as tested", () => {
    const rpm = { format: 'rpm', architecture: 'aarch64' } as const
    const cases = [
      [{ distribution: 'ubuntu' }, / docker\.io /],
      [{ distribution: 'linuxmint' }, / docker\.io /],
      [{ ...rpm, distribution: 'fedora' }, /^dnf install --assumeyes moby-engine/],
      [{ ...rpm, distribution: 'amzn' }, /^dnf install --assumeyes docker$/],
      [{ ...rpm, distribution: 'rhel' }, /linux\/rhel\/docker-ce\.repo\n.* docker-ce /],
      [{ ...rpm, distribution: 'rocky' }, /linux\/rhel\//],
      [{ ...rpm, distribution: 'almalinux' }, /linux\/rhel\//],
      [{ ...rpm, distribution: 'centos' }, /linux\/centos\//],
    ] as const
    for (const [facts, script] of cases) {
      const { steps, text, obstacles } = plan([host(1, facts), host(2)])
      assert.match(steps.find((step) => step.kind === 'docker')?.source.script ?? '', script)
      assert.match(text, new RegExp(`untested on ${facts.distribution} \\(host-1\\)`))
      assert.equal(obstacles, '')
    }
    assert.doesNotMatch(plan([host(1)]).text, /untested/)
    assert.doesNotMatch(plan([member(1, { distribution: 'ubuntu' })], [leader]).text, /untested/)

    const other = { ...rpm, distribution: 'mageia' }
    assert.match(plan([host(1, other)]).obstacles, /^h1: .*Docker for mageia\. Install Docker there/)
    assert.equal(plan([host(1, { ...other, engine: 'inactive' })]).obstacles, '')
  })

  test('the firewall commands name all nodes, and the firewall that is active', () => {
    const { text } = plan([host(2, { firewall: 'firewalld' })], [leader], {
      dataPort: 7789,
      isEncrypted: false,
    })
    assert.match(
      text,
      /firewalld is active on host-2.*\n {6}for ip in 10\.0\.0\.1 10\.0\.0\.2; do\n[^]*port=7789 /,
    )
    assert.doesNotMatch(text, /ufw|4789/)
    assert.match(text, /run this there, and also on host-1 if it uses firewalld:/)
    assert.doesNotMatch(plan([host(1)]).text, /firewall|ufw/)
    assert.match(plan([host(2)], [leader]).text, /If you use ufw, run this on host-1, host-2:/)
  })

  test('an encrypted swarm needs WireGuard on each host, and no port for VXLAN', () => {
    const bare = { hasWireGuard: '' } as const
    const { kinds, text } = plan([member(1, bare), host(2, bare)], [leader])
    assert.match(kinds, /^wireguard h1, docker h2, wireguard h2, skep h2,/)
    assert.match(text, /Open 2377\/tcp and 7946\/udp between/)
    assert.doesNotMatch(text, /4789/)
    assert.match(plan([host(1, bare)]).kinds, /wireguard h1/)
    assert.doesNotMatch(plan([host(2, bare)], [leader], { isEncrypted: false }).kinds, /wireguard/)
  })

  test("only a host's first installation updates the lists of packages", () => {
    const bare = { hasWireGuard: '' } as const
    const { steps } = plan([member(1, bare), host(2, bare)], [leader])
    const updating = steps.filter(
      (step) => step.kind === 'docker' || ('hasFreshLists' in step && !step.hasFreshLists),
    )
    assert.deepEqual(
      updating.map(({ kind, destination }) => `${kind} ${destination}`),
      ['wireguard h1', 'docker h2'],
    )
  })

  test('only a new swarm can decline encryption', () => {
    const { kinds, text } = plan([host(1, { hasWireGuard: '' }), host(2)], [], { encrypt: false })
    assert.doesNotMatch(kinds, /wireguard/)
    assert.match(text, /without encryption[^]*4789\/udp/)
    assert.match(plan([host(2)], [leader], { encrypt: false }).obstacles, /only for a new swarm/)
    assert.equal(plan([host(2)], [leader], { encrypt: false, isEncrypted: false }).obstacles, '')
  })

  test('a host with a private address gets a note about NAT, if the manager has a public one', () => {
    assert.match(plan([host(1), host(2)]).text, /host-2 will connect through NAT/)
    assert.doesNotMatch(plan([host(2)], [leader]).text, /NAT/)
  })

  test('later hosts must reach the address of the leader or of the first host', () => {
    const hosts = [host(1, { engine: 'active' }), host(2)]
    assert.equal(findManagerIp({ hosts, nodes: [], advertiseAddr: undefined }), '203.0.113.2')
    assert.equal(findManagerIp({ hosts, nodes: [], advertiseAddr: '10.0.0.9' }), '10.0.0.9')
    assert.equal(findManagerIp({ hosts, nodes: [leader], advertiseAddr: '10.0.0.9' }), '10.0.0.1')
    assert.match(plan([host(1)], [], { advertiseAddr: '10.0.0.9' }).text, /swarm at 10\.0\.0\.9/)
  })

  test('it warns if the first host does not have the address to advertise', () => {
    const flags = { advertiseAddr: '10.0.0.9' }
    assert.match(plan([host(1)], [], flags).text, /WARNING: host-1 does not have the address 10\.0\.0\.9/)
    assert.doesNotMatch(plan([host(1, { hasManagerIp: 'true' }), host(2)], [], flags).text, /WARNING/)
    assert.doesNotMatch(plan([host(1)]).text, /WARNING/)
  })

  test('a second run refuses another address to advertise, and accepts the same one', () => {
    const nodes = [node(1, 'manager'), node(2, 'leader')]
    const obstaclesOf = (advertiseAddr: string) => plan([member(1)], nodes, { advertiseAddr }).obstacles
    assert.match(obstaclesOf('10.0.0.9'), /already runs at 10\.0\.0\.2/)
    assert.equal(obstaclesOf('10.0.0.1'), '')
  })

  test('each spelling of an IPv6 address to advertise gives the one that the plan compares', () => {
    const add = newHostCommand([]).commands.find((command) => command.name() === 'add') ?? assert.fail()
    add.parseOptions(['--advertise-addr', 'FD00:0:0::0001'])
    assert.equal(add.getOptionValue('advertiseAddr'), 'fd00::1')
  })

  test('each obstacle names its host and a remedy', () => {
    const cases: readonly (readonly [HostInventory, RegExp])[] = [
      [host(2, { init: '' }), /systemd/],
      [host(2, { format: '' }), /neither apt nor dnf/],
      [host(2, { architecture: 'arm64' }), /no \.deb of Skep 1\.0\.0 for arm64.*--package/],
      [host(2, { engine: '' }), /systemctl start docker/],
      [host(2, { engine: 'inactive', release: '1.0.0' }), /systemctl start skepd/],
      [host(2, { hostname: 'host-1' }), /hostnamectl/],
      [host(2, { routeAddress: '' }), /no address/],
      [host(2, { routeAddress: '127.0.0.1' }), /no address/],
      [member(2), /another swarm/],
      [member(2, { state: 'locked' }), /swarm unlock/],
    ]
    for (const [facts, text] of cases)
      assert.match(plan([facts], [leader]).obstacles, new RegExp(`^h2: .*${text.source}`))
    assert.match(plan([host(1), host(1)]).obstacles, /also named host-1/)
  })
})

describe('the plan of skep host rm', () => {
  const [leader, ...followers] = [node(1, 'leader'), node(2, 'manager'), node(3, 'manager')] as const
  const drain = { tasks: [], moves: [], obstacles: [] }
  const plan = (
    leaving: NodeInventory,
    others: readonly NodeInventory[],
    more: Partial<RemoveInput> = {},
  ) => {
    const defaults = { host: member(1), drain, short: String, managerId: 'id2', context: undefined }
    const { steps, notes, obstacles } = planRemove({
      node: leaving,
      nodes: [leaving, ...others],
      hasBucketWitness: false,
      ...defaults,
      ...more,
    })
    return {
      kinds: steps.map(({ kind, destination }) => `${kind} ${destination}`).join(', '),
      notes: notes.join(),
      obstacles: obstacles.join(),
    }
  }

  test('a remedy has the ID of a node only if its name is unsafe', () => {
    const suggested = (hostname: string) =>
      plan({ ...leader, hostname }, followers, { host: 'no route' }).obstacles.match(/USER@HOST (.*)'/)?.[1]
    assert.deepEqual(['web', followers[0].hostname, 'id2', 'a;b'].map(suggested), [
      'web',
      'id1',
      'id1',
      'id1',
    ])
  })

  test("a worker takes a manager's place, and the context moves before its host is demoted", () => {
    const context = { name: 'skep', nodeId: 'id1', url: 'ssh://h1' }
    const { kinds, obstacles } = plan(leader, [...followers, node(4, 'worker')], { context })
    assert.deepEqual(
      [kinds, obstacles],
      ['drain h1, promote h4, switch h2, demote h1, leave h1, remove h1', ''],
    )
    assert.match(plan(leader, followers).notes, /Two managers remain/)
    assert.match(
      plan(leader, [node(4, 'worker'), node(5, 'worker')], { managerId: 'id1' }).kinds,
      /^promote h4, drain h1, switch h4, demote/,
    )
  })

  test('a lost manager is demoted before its data is restored, and the plan names what is lost', () => {
    const restore = { hostname: 'h2', stops: [], jobs: [], warnings: ['db.1 loses what it wrote'] }
    const lost = {
      restores: [{ ...restore, replica: 'db.1', volumes: ['data'], restoredFrom: 'noon' }],
      unsaved: [{ replica: 'cache.1', volume: 'cache' }],
      warnings: [],
      refusals: [],
    }
    const dead = node(1, 'manager', { isUp: false })
    const others = [node(2, 'leader'), followers[1], node(4, 'worker')]
    const withData = { host: 'no route', drain: { ...drain, removalRefusal: 'it has the only copy' } }
    assert.match(plan(dead, others, withData).obstacles, /only copy. .*skep host rm --lost/)

    const { kinds, notes, obstacles } = plan(dead, others, { ...withData, lost })
    assert.deepEqual([kinds, obstacles], ['demote h1, promote h4, restore h1', ''])
    assert.match(
      notes,
      /db.1 gets data from the backup of noon.*WARNING: db.1 loses.*WARNING: cache has no backup/s,
    )
    assert.match(plan(dead, others, { lost }).obstacles, /still responds.*switch it off/)
    assert.match(plan(leader, followers, { lost }).obstacles, /still responds.*Leave out --lost/)
  })

  test('a worker that the swarm has refused is no successor', () => {
    const refused = node(4, 'worker', { promotion: 'refused' })
    assert.match(
      plan(leader, [...followers, refused, node(5, 'worker')]).kinds,
      /^drain h1, promote h5, demote/,
    )
    assert.match(plan(leader, [refused]).obstacles, /only manager/)
  })

  test('a dead manager loses its vote before another node gets one', () => {
    const { kinds, obstacles } = plan(
      node(1, 'manager', { isUp: false }),
      [...followers, node(4, 'worker')],
      { host: 'no route' },
    )
    assert.deepEqual([kinds, obstacles], ['drain h1, demote h1, promote h4, remove h1', ''])
  })

  test('it continues an interrupted run', () => {
    assert.match(plan({ ...leader, role: 'worker' }, followers).kinds, /demote h1, leave/)
    assert.equal(plan(node(1, 'worker'), followers).kinds, 'drain h1, leave h1, remove h1')
    const { kinds, obstacles } = plan(node(1, 'worker'), followers, { host: host(1, { state: 'inactive' }) })
    assert.deepEqual([kinds, obstacles], ['drain h1, remove h1', ''])
  })

  test('it does not begin unless it can finish', () => {
    const obstacles = [{ name: 'data', users: ['db.1'], reason: 'no room' }]
    const tasks = [{ taskName: 'web.1', outcome: 'be stranded', reason: 'pinned', hostnames: [] }] as const
    const cases = [
      [plan(leader, []), /only node/],
      [plan(leader, [node(2, 'worker', { promotion: 'never' })]), /only manager/],
      [plan(node(1, 'witness'), followers), /witness/],
      [plan(leader, followers, { host: 'no route' }), /no route.*skep\.ssh/],
      [plan(leader, followers, { host: member(9) }), /another host/],
      [plan(leader, followers, { drain: { ...drain, obstacles } }), /data of db\.1: no room/],
      [
        plan({ ...leader, isUp: false }, followers, { drain: { ...drain, removalRefusal: 'data' } }),
        /^data. To restore it .*host rm --lost host-1'$/,
      ],
      [plan(leader, followers, { drain: { ...drain, tasks } }), /web\.1 can run nowhere else/],
    ] as const
    for (const [refused, text] of cases) assert.match(refused.obstacles, text)
  })

  test('a node has several names, and each must be clear', () => {
    for (const name of ['host-2', 'id2', '10.0.0.2', 'admin@h2'])
      assert.equal(findNode(followers, name).id, 'id2')
    assert.throws(() => findNode(followers, 'host-9'), /Its nodes are host-2, host-3/)
    assert.throws(() => findNode([leader, { ...leader, id: 'old' }], 'host-1'), /several/)
  })
})

describe('the plan of skep host upgrade', () => {
  const nodes = [node(1, 'worker'), node(2, 'leader'), node(3, 'manager'), node(4, 'manager')]
  const plan = (
    swarm: readonly NodeInventory[],
    first: HostInventory | string = member(1),
    problems: string[] = [],
  ) => {
    const hosts = new Map([['id1', first], ...[2, 3, 4].map((n) => [`id${n}`, member(n)] as const)])
    return planUpgrade({ nodes: swarm, problems, hasBucketWitness: false }, hosts, packages, '1.1.0')
  }
  const changed = (at: number, facts: Partial<NodeInventory>) =>
    nodes.map((one, index) => (index === at ? { ...one, ...facts } : one))
  const orderOf = (swarm: readonly NodeInventory[]) => plan(swarm).steps.map(({ destination }) => destination)

  test('followers go first, then the leader, then workers', () => {
    assert.deepEqual(orderOf(nodes), ['h3', 'h4', 'h2', 'h1'])
    assert.deepEqual(plan(nodes).obstacles, [])
  })

  test('it leaves out finished nodes and the witness', () => {
    assert.deepEqual(orderOf(changed(2, { release: '1.1.0' })), ['h4', 'h2', 'h1'])
    assert.deepEqual(orderOf(changed(2, { role: 'witness' })), ['h4', 'h2', 'h1'])
    assert.match(plan(changed(2, { role: 'witness' })).notes.join(), /witness/)
  })

  test('it does not begin unless it can finish', () => {
    const cases = [
      [plan(nodes, member(1), ['web has no task']), /web has no task/],
      [plan(changed(3, { isUp: false })), /manager host-4 is not reachable/],
      [plan(changed(0, { release: '2.0.0' })), /newer than 1\.1\.0/],
      [plan(changed(0, { hostname: 'host-2' })), /same name/],
      [plan(nodes, 'h1: no route'), /no route.*--label-add skep\.ssh=USER@HOST host-1/],
      [plan(nodes, member(9)), /h1 is another host/],
      [plan(nodes, member(1, { state: '' })), /does not reach skepd/],
      [plan(nodes, member(1, { architecture: 'arm64' })), /no \.deb of Skep 1\.1\.0 for arm64/],
    ] as const
    for (const [{ obstacles }, text] of cases) assert.match(obstacles.join(), text)
  })

  test('a step ends when its node is back with the new version, and the swarm has no problem', () => {
    const [step] = plan(nodes).steps
    assert.ok(step)
    const lack = (facts: Partial<NodeInventory>, problems: string[] = []) =>
      explainWhyNotUpgraded(step.nodeId, '1.1.0', {
        nodes: changed(2, facts),
        problems,
        hasBucketWitness: false,
      })
    assert.equal(lack({}), 'the node is not back with 1.1.0')
    assert.equal(lack({ release: '1.1.0', isUp: false }), 'the node is not back with 1.1.0')
    assert.equal(lack({ release: '1.1.0' }, ['web has no task']), 'web has no task')
    assert.equal(lack({ release: '1.1.0' }), undefined)
  })
})

test('a refused promotion returns the reason, and marks the worker without ruling it out', async () => {
  const stored: unknown[] = []
  const promote = (Role: string, status: number) =>
    tryPromotion(
      {
        async json(method, _path, options) {
          if (method === 'GET') return replyTo('GET /nodes/{id}', { Spec: { Role } })
          if (JSON.stringify(options?.json).includes('"manager"')) throw new DaemonError(status, 'no answer')
          stored.push(options?.json)
          return undefined
        },
      },
      'id2',
    )
  await assert.rejects(promote('worker', 503), /no answer/)
  await assert.rejects(promote('manager', 400), /no answer/)
  assert.equal(await promote('worker', 400), 'no answer')
  assert.deepEqual(stored, [{ Role: 'worker', Labels: { 'skep.promote': 'refused' } }])
})

test('packages are recognized by their names, and sorted by version', () => {
  const releases = [...packages.map(({ release }) => release), '1.1.0-rc.10', '1.10.0', '1.1.0-rc.2']
  assert.equal(
    releases.toSorted(compareReleases).join(' '),
    '1.0.0 1.1.0-rc.1 1.1.0-rc.2 1.1.0-rc.10 1.1.0 1.1.0 1.10.0',
  )
})

test('a package that does not exist is refused with the way to build one', () => {
  assert.throws(() => findPackages(['/nope']), {
    message: /^\/nope does not exist\. Download the package .* name it with --package$/,
  })
})

test("a new context leaves Docker's current one alone", (t) => {
  const environment = { DOCKER_CONFIG: scratch(t) }
  const file = join(environment.DOCKER_CONFIG, 'config.json')
  writeFileSync(file, '{ "credsStore": "pass" }')
  assert.equal(hasContext('skep', environment), false)
  createContext('skep', 'ssh://root@h1', environment)
  assert.equal(hasContext('skep', environment), true)
  assert.equal(findEndpoint({ ...environment, DOCKER_CONTEXT: 'skep' }).url, 'ssh://root@h1')
  assert.equal(readFileSync(file, 'utf8'), '{ "credsStore": "pass" }')
})

describe('a hostile host', () => {
  /** Returns a host whose commands run on this machine. @param login what its `ssh` does. */
  function localHost(t: TestContext, login = 'eval "exec $last"'): SshHost {
    const [directory, path] = [scratch(t), process.env['PATH']]
    writeFileSync(join(directory, 'ssh'), `#!/bin/sh\nfor last; do :; done\n${login}`, {
      mode: 0o755,
    })
    process.env['PATH'] = `${directory}:${path}`
    t.after(() => void (process.env['PATH'] = path))
    return new SshHost('h1')
  }

  test('cannot put a command or an escape sequence into its facts', () => {
    const reply = (facts: Partial<HostInventory>) =>
      ['Welcome!', ...Object.entries(host(1, facts)).map(([name, value]) => `${name}=${value}`)].join('\n')
    assert.deepEqual(parseFacts('h1', reply({ destination: 'other' })), host(1))
    for (const name of Object.keys(host(1)).filter((key) => key !== 'destination'))
      for (const value of ['1;reboot', '$(id)', '\u001b[2J', '1'.repeat(300)])
        assert.throws(() => parseFacts('h1', reply({ [name]: value })), new RegExp(`malformed: /${name} `))
    assert.throws(() => parseFacts('h1', ''), /malformed/)
  })

  test('cannot choose where ssh connects to as a worker', async () => {
    const text = 'evil.example'
    const status = { versions: { builds: [] }, problems: [] }
    const worker = {
      ID: 'id1',
      Spec: { Role: 'worker' },
      Description: { Hostname: text },
      Status: { Addr: text },
    }
    const { nodes } = await examineSwarm({
      json: (_, path) =>
        Promise.resolve(
          path === '/nodes' ? replyTo('GET /nodes', [worker]) : replyTo('GET /skep/v1/status', status),
        ),
    })
    assert.deepEqual(
      nodes.map(({ ip, destination }) => [ip, destination]),
      [['', 'root@']],
    )
  })

  test('cannot be named so that ssh reads an option', () => {
    for (const text of ['root@a.example', 'web-1', 'root@[2001:db8::1]:2222'])
      assert.ok(isDestination(text), text)
    for (const text of ['-oProxyCommand=x', 'root@-x', 'a b', 'a/b', 'root@', 'a:99999'])
      assert.ok(!isDestination(text), text)
  })

  // Older versions of cloud-init exit with 0.
  for (const ending of ['exit 142', 'exit 0', 'echo Warning: Permanently added h1 >&2; exit 142']) {
    test(`that blocks the login has its advice shown, after "${ending}"`, async (t) => {
      const advice = 'Please login as the user "admin" rather than the user "root".'
      const blocked = localHost(t, `echo '${advice}'; echo; ${ending}`)
      await assert.rejects(examineHost(blocked), ({ message }: Error) => message.startsWith(`h1: ${advice}`))
    })
  }

  test('cannot flood the command, start a line of it, or put a token into a log', async (t) => {
    const one = localHost(t)
    assert.equal(await one.run(`cat; echo '"$a'`, Buffer.from('in ')), 'in "$a\n')
    await assert.rejects(one.run('exec yes'), /reply is too long/)
    const fails = () =>
      one.run(`printf 'bad\\r\\n! SWMTKN-1-abc-def' >&2; false; true`, Buffer.alloc(2 ** 22))
    const follow = async (script: string) => {
      for await (const line of one.follow(script)) assert.equal(line, 'first')
    }
    await assert.rejects(follow('echo first; echo bad >&2; false'), { message: 'bad' })
    await assert.rejects(one.attempt(fails), { message: 'h1: bad\n  ! …' })
  })
})

test('a service that waits for the upgrade of a worker does not block that upgrade', async () => {
  const problems = [
    { kind: 'service', text: 'new waits', services: ['new'] },
    { kind: 'deploying', text: 'its stack waits', services: ['new', 'plain'] },
    { kind: 'port-taken', text: 'new lacks its port', services: ['new'] },
    { kind: 'service', text: 'plain crashes', services: ['plain'] },
  ]
  const services = [
    { Spec: { Name: 'new', Labels: { 'skep.runtime': 'crun' } } },
    { Spec: { Name: 'plain' } },
  ]
  const listProblems = async (ofWorker: number) => {
    const versions = { clusterVersion: 2, builds: [{ clusterVersion: ofWorker }, { clusterVersion: 2 }] }
    const replies: Readonly<Record<string, unknown>> = {
      '/nodes': [],
      '/services': replyTo('GET /services', services),
      '/skep/v1/status': replyTo('GET /skep/v1/status', { versions, problems }),
    }
    return (await examineSwarm({ json: (_, path) => Promise.resolve(replies[path]) })).problems
  }
  assert.deepEqual(await listProblems(1), ['new lacks its port', 'plain crashes'])
  assert.equal((await listProblems(2)).length, problems.length)
})
