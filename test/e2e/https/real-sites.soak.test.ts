import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import type { Usage } from '../../../src/routes/schema/usage.js'
import { cachedFile, toolCaches } from '../../lib/runner/cache.js'
import { newImportedRoot, newServerPem } from '../../lib/fakes/certificates.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { online } from '../../lib/runner/sandbox.js'
import { clientAddress, SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'
import { front, startFront } from './site-front.js'

/** From `htpasswd -nb`, with `-B`, `-m` and `-s`. Each password is `sesame`. */
const users = [
  'ann:$2y$05$AqYYnBeaRHUUIiakxRojYOX5w1oq69pSZaO4PPUoNzVZPFEUsME2e',
  'bob:$apr1$iqoHtaYD$u9dNBxE1y7ui2Ahn6SY4J1',
  'eve:{SHA}CEo1Ae3vaEXy8eQZjsOiuBz1xrw=',
]
const login = ['-u', 'ann:sesame']

/** Returns a directory with `site-programs.cjs` as `main.cjs`, and with its packages. */
function programDirectory(): string {
  const packages = ['socket.io@4.8', 'socket.io-client@4.8', '@grpc/grpc-js@1.14']
  const source = readFileSync('test/e2e/https/site-programs.cjs', 'utf8')
  return cachedFile('site-programs', [source, ...packages], (scratch) => {
    const directory = join(scratch, 'app')
    execFileSync(...online('npm', 'install', '--ignore-scripts', '--prefix', directory, ...packages), {
      env: { ...process.env, ...toolCaches() },
    })
    writeFileSync(join(directory, 'main.cjs'), source)
    return directory
  })
}

const site = (NAME: string, labels: object) => ({
  image: 'site',
  environment: { NAME },
  deploy: { labels, update_config: { monitor: '500ms' } },
})

describe('real sites', { skip: needs(...siteNeeds, 'apt', 'packages') }, () => {
  let bed: SiteBed
  let programs: string

  before(async () => {
    programs = programDirectory()
    bed = await SiteBed.create('worker')
    const names = ['shop', 'www.shop', 'office', 'grpc', 'tls', 'chat', 'slow'].map(
      (name) => [`${name}.test`, bed.addresses] as const,
    )
    await bed.pebble.setRecords({ ...Object.fromEntries(names), 'cdn.test': [front.cdn] })
    await startFront(bed)
    succeeded(await bed.turnOnWithMount())
    succeeded(await bed.skep('http', 'on', '--trust', front.edges, '--proxy-protocol', front.balancer))
  })
  after(() => bed.stop())

  const curl = (...args: readonly string[]) => bed.curl(bed.via, ...args)
  const curlAt = (address: string, ...args: readonly string[]) =>
    bed.swarm.hosts.outside.exec(
      'curl',
      '-sSk',
      '--noproxy',
      '*',
      '--path-as-is',
      '--connect-to',
      `::${address}:`,
      ...args,
    )
  const statusAt = async (address: string, ...args: readonly string[]) =>
    Number(await curlAt(address, '-o', '/dev/null', '-w', '%{http_code}', ...args))
  const status = (...args: readonly string[]) => statusAt(bed.via.address, ...args)
  const run = async (...args: readonly string[]) =>
    (await bed.swarm.hosts.outside.exec(process.execPath, join(programs, 'main.cjs'), ...args)).trim()
  const probe = async (service: string, url: string) =>
    (await bed.swarm.skepd(bed.via).request('GET', `/skep/v1/services/${service}/probe?url=${url}`)).text

  function deployShop(lines: readonly string[]) {
    const file = join(bed.via.dir, 'users')
    writeFileSync(file, lines.join('\n\n'))
    const services = {
      web: site('public', {
        'skep.http': 'shop.test:8080,shop.test/admin/open:8080,cdn.test:8080',
        'skep.http.redirect': 'www.shop.test',
      }),
      admin: site('admin', { 'skep.http': 'shop.test/admin:8080', 'skep.http.auth': 'secret:users' }),
      office: site('office', {
        'skep.http': 'office.test:8080',
        'skep.http.allow': `${clientAddress},127.0.0.7,172.16.0.0/12`,
      }),
    }
    return bed.deployCompose('shop', { services, secrets: { users: { file } } })
  }

  test('a site behind a CDN that redirects to HTTPS gets its certificate', async () => {
    assert.match(succeeded(await deployShop(users)), / at https:\/\/cdn.test/)
    await bed.serves('https://cdn.test')
    assert.match(
      await curlAt(front.cdn, '-L', '--interface', '127.0.0.7', 'http://cdn.test'),
      /^public 127.0.0.7, /,
    )
  })

  test('another name redirects with its own certificate, and keeps path and query', async () => {
    for (const origin of ['http://www.shop.test', 'https://www.shop.test'])
      assert.equal(
        await curl('-o', '/dev/null', '-w', '%{http_code} %{redirect_url}', `${origin}/a%20b?c=$1`),
        '301 https://shop.test/a%20b?c=$1',
      )
  })

  test("a balancer's health check passes, and only the balancer may name the client", async () => {
    for (const address of bed.addresses)
      for (const scheme of ['http', 'https'])
        assert.equal(await statusAt(address, `${scheme}://${address}/skep-health`), 200)
    assert.equal(await statusAt(front.balancer, `https://${front.balancer}/skep-health`), 200)
    assert.match(
      await curlAt(front.balancer, '--interface', '127.0.0.7', 'https://shop.test'),
      /^public 127.0.0.7 /,
    )
    const socket = bed.dial(bed.via, 80)
    socket.write(
      `PROXY TCP4 ${front.cdn} ${bed.via.address} 1 80\r\nGET / HTTP/1.1\r\nHost: office.test\r\nX-Forwarded-Proto: https\r\n\r\n`,
    )
    assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 301/, 'a stranger cannot pose as the CDN')
    socket.destroy()
  })

  test('a password protects every spelling of its path and host', async () => {
    for (const user of ['ann', 'bob', 'eve'])
      assert.match(await curl('-u', `${user}:sesame`, 'https://shop.test/admin'), /^admin /)
    assert.equal(await status('-u', 'ann:wrong', 'https://shop.test/admin'), 401)
    const paths =
      String.raw`/admin /admin/ //admin /./admin /a/../admin /%61dmin /a/%2e%2e/admin /ADMIN /admin;a /;a/admin /admin%2f
      /%2Fadmin /admin%20 /admin%00 /admin. /admin\a /a/..;/admin /a%2f..%2fadmin /a/..%5cadmin /a/%252e%252e/admin /admin/open/..%2f
      /.well-known/acme-challenge/../../admin /skep-health/../admin /%2561dmin /%25%36%31dmin /%25u0061dmin /admin%a0
      /admin%c2%a0/a /adm%C4%B1n /ADM%C4%B0N /%EF%BD%81dmin /ad%C2%ADmin /%20admin /%c1%a1dmin /admin%EF%BC%8Fa /%2561dmin/%D1%8F`.split(
        /\s+/,
      )
    const attempts = [
      ...paths.map((path) => [`https://shop.test${path}`]),
      ...['SHOP.test', 'shop.test.', 'shop.test:443', 'shop.test.:1'].map((host) => [
        '-H',
        `Host: ${host}`,
        'https://cdn.test/admin',
      ]),
      ['--http1.1', '--request-target', 'https://shop.test/admin', 'https://cdn.test'],
      ['-X', 'OPTIONS', 'https://shop.test/admin'],
      ['--interface', front.cdn, '-H', 'X-Forwarded-Proto: https', 'http://shop.test/admin'],
    ]
    for (const args of attempts) assert.match(String(await status(...args)), /40[13]/, args.join(' '))
    assert.equal(await statusAt(front.balancer, '--interface', '127.0.0.1', 'https://shop.test/admin'), 401)
    for (const path of [
      '/administrator',
      '/admin.css',
      '/admin/open',
      '/a%2fb',
      ...['/привет', '/añadir', '/100%'].map((path) => encodeURI(path)),
      '/.well-known/a',
      '/skep-metrics',
    ])
      assert.match(await curl(`https://shop.test${path}`), /^public /, path)
  })

  test('an allow list judges the client: directly, behind the CDN and the balancer, and over IPv6', async () => {
    const url = 'https://office.test'
    const forged = ['-H', 'X-Forwarded-For: 127.0.0.7', url]
    assert.equal(await status(url), 200)
    assert.equal(await status('--interface', front.balancer, ...forged), 403)
    for (const address of [front.cdn, front.balancer]) {
      assert.equal(await statusAt(address, '--interface', '127.0.0.7', url), 200)
      assert.equal(await statusAt(address, '--interface', '127.0.0.8', ...forged), 403)
    }
    assert.match(
      await curlAt(`[${bed.via.address6}]`, 'https://shop.test'),
      /^public 172\./,
      'the list has this address',
    )
    for (const { address6 } of [...bed.hosts, ...bed.hosts])
      assert.equal(await statusAt(`[${address6}]`, url), 403)
  })

  test('the password holds while it changes, and while the proxies and the daemons restart', async (t) => {
    const seen: number[] = []
    const over = new AbortController()
    const knocking = (async () => {
      while (!over.signal.aborted)
        for (const address of bed.addresses) seen.push(await statusAt(address, 'https://shop.test/admin'))
    })().catch(async (error: unknown) => {
      t.diagnostic(await bed.logs())
      throw error
    })
    try {
      succeeded(await deployShop(users.slice(1)))
      await bed.docker('service update -q --force skep-http')
      for (const host of bed.hosts) await bed.swarm.skepd(host).restart('SIGKILL')
      await eventually('the status', async () => (await bed.skep('status')).code === 0)
    } finally {
      over.abort()
      await knocking
    }
    t.diagnostic(`${seen.length} requests without a password`)
    assert.deepEqual([...new Set(seen)], [401])
    assert.equal(await status(...login, 'https://shop.test/admin'), 401)
    assert.equal(await status('-u', 'bob:sesame', 'https://shop.test/admin'), 200)
  })

  test('a site keeps its secret until its last protected task has gone', async () => {
    await bed.docker('secret create gone -', users.join('\n'))
    await bed.docker(
      'service create -q --name gone -l skep.http=gone.test:8080 -l skep.http.tls=off -l skep.http.auth=secret:gone site',
    )
    // The protected task stays, because its successor fits nowhere. It outlasts two updates.
    await bed.docker('service update -d --label-rm skep.http.auth --reserve-memory 900g gone')
    await bed.docker('service update -d --reserve-memory 901g gone')
    assert.equal(await status('http://gone.test'), 401)
    await assert.rejects(bed.docker('secret rm gone'), /in use by the following service: gone/)
    assert.equal(await status(...login, 'http://gone.test'), 200)
    await bed.docker('service update -q --reserve-memory 0 gone')
    await bed.serves('http://gone.test')
    await bed.docker('secret rm gone')
  })

  test('a wildcard works with a chain that lacks its last newline, and yields to a plain name', async () => {
    const root = newImportedRoot()
    const rootFile = join(bed.via.dir, 'root.pem')
    writeFileSync(rootFile, root.certPem)
    await bed.docker('secret create pem -', newServerPem(root, ['*.app.test']))
    await bed.docker('secret create joined -', newServerPem(root, ['*.app.test']).replace('-\n-', '--'))
    const serve = (name: string) =>
      site(name, { 'skep.http': `${name}.app.test:8080`, 'skep.http.tls': 'secret:joined' })
    succeeded(await bed.deployCompose('app', { services: { any: serve('*'), one: serve('a') } }))
    assert.match(await curl('--cacert', rootFile, 'https://tenant.app.test'), /^\* /)
    assert.match(await curl('--cacert', rootFile, 'https://a.app.test'), /^a /)
    for (const host of ['app.test', 'a.b.app.test', 'b.app.test.evil'])
      assert.equal(await status(`https://${host}`), 404)
  })

  test("a wildcard's protected path stays closed when a third service gives up that path of a plain name", async () => {
    const at = (place: string, more = {}) =>
      site(place, { 'skep.http': `${place}:8080`, 'skep.http.tls': 'off', ...more })
    const services = {
      admin: at('*.wild.test/admin', { 'skep.http.allow': '192.0.2.7' }),
      web: at('www.wild.test'),
      third: at('www.wild.test/admin'),
    }
    succeeded(await bed.deployCompose('wild', { services }))
    await bed.serves('http://www.wild.test/admin')
    await bed.docker('service rm wild_third')
    await eventually('403', async () => (await status('http://www.wild.test/admin')) === 403)
    assert.equal(await status('http://www.wild.test'), 200)
  })

  test('a failed deployment is rolled back, but the allow list that it has added stays', async () => {
    const web = (NAME: string, more = {}) => {
      const { deploy, ...service } = site(NAME, {
        'skep.http': 'back.test:8080',
        'skep.http.tls': 'off',
        ...more,
      })
      return { ...service, deploy: { ...deploy, update_config: { failure_action: 'rollback' } } }
    }
    succeeded(await bed.deployCompose('back', { services: { web: web('old') } }))
    const broken = { ...web('new', { 'skep.http.allow': clientAddress }), command: ['missing'] }
    const { code, stdout, stderr } = await bed.deployCompose('back', { services: { web: broken } })
    assert.equal(code, 2, stdout + stderr)
    assert.match(await curl('http://back.test'), /^old /)
    assert.equal(await status('--interface', front.balancer, 'http://back.test'), 403)
  })

  test('gRPC and a server for TLS work with a scheme, and the probe names a wrong one', async () => {
    // Those of the second host are from another release of Debian.
    const libraries = '/lib/x86_64-linux-gnu'
    const mounts = Object.entries({
      '/node': process.execPath,
      '/app': programs,
      [libraries]: libraries,
    }).map(([target, source]) => `--mount type=bind,ro,src=${source},dst=${target}`)
    const routes = 'grpc.test:50051/h2c,tls.test:8443/https,chat.test:3000,slow.test:8080'
    await bed.docker(
      `service create -q --name node --replicas 2 --constraint node.hostname!=node-2 --secret pem --stop-grace-period 20s -l skep.http=${routes} ${mounts.join(' ')} site /node /app/main.cjs serve`,
    )
    await eventually('the certificates', async () =>
      (await bed.sites()).every(({ certificate }) => ['valid', 'off'].includes(certificate)),
    )
    await bed.serves('https://tls.test')
    assert.equal(await curl('https://tls.test'), 'over TLS')
    const greet = (name: string) => run('greet', bed.via.address, 'grpc.test', bed.pebble.rootFile, name)
    assert.deepEqual([await greet('Ann'), await greet('nobody')], ['hello Ann', 'INTERNAL'])
    const { services } = JSON.parse(succeeded(await bed.skep('usage', '--format', 'json', 'node'))) as Usage
    assert.equal(services[0]?.traffic?.errors, 1)

    const wrong = 'grpc.test/a:50051,tls.test/a:8443,slow.test/a:8080/https'
    await bed.docker(`service update -q --label-add skep.http=${routes},${wrong} node`)
    for (const url of ['https://grpc.test', 'https://tls.test'])
      assert.match(await probe('node', url), /"reached":true/)
    assert.match(await probe('node', 'https://grpc.test/a'), /write grpc.test\/a:50051\/h2c in/)
    assert.match(await probe('node', 'https://tls.test/a'), /write tls.test\/a:8443\/https in/)
    assert.match(await probe('node', 'https://slow.test/a'), /write slow.test\/a:8080 in/)
  })

  test('sourcehash keeps a Socket.IO client with its task on each way, and uses all tasks', async () => {
    const direct = () => run('chat', bed.via.address, 'chat.test', clientAddress)
    assert.equal(await direct(), 'broken')
    await bed.docker('service update -q --label-add skep.lb=sourcehash node')
    assert.notEqual(await direct(), 'broken')
    const clients = Array.from({ length: 20 }, (_, at) => `127.0.0.${at + 2}`)
    for (const address of [front.cdn, front.balancer]) {
      const tasks = new Set((await run('chat', address, 'chat.test', ...clients)).split('\n'))
      assert.deepEqual([tasks.size, tasks.has('broken')], [2, false], address)
    }
  })

  test('only so many visitors wait for a successor, and only so long', async () => {
    await bed.docker('service create -q --name stuck -l skep.http=stuck.test:8080 -l skep.http.tls=off site')
    await bed.docker('service update -d --health-cmd false --health-interval 1h stuck')
    await eventually('the successor', async () => (await bed.docker('service ps stuck')).includes('Starting'))
    const beganMs = performance.now()
    // All nodes together have two proxies. Another spelling of the host name must not raise their limit.
    const replies = Array.from({ length: 1100 }, async (_, at) => {
      const socket = bed.dial(bed.via, 80)
      socket.write(`GET / HTTP/1.0\r\nHost: stuck.test:${at}\r\n\r\n`)
      return String(await once(socket, 'data')).split(' ')[1]
    })
    assert.deepEqual(new Set(await Promise.all(replies)), new Set(['429', '504']))
    const waitedMs = performance.now() - beganMs
    assert.ok(waitedMs >= 30_000 && waitedMs < 60_000, `${waitedMs} ms`)
    await bed.docker('service rm stuck')
  })

  test('an open request outlives an update of a server that exits at once, but not the grace period', async () => {
    const requests = [15_000, 600_000].map(async (ms) => {
      const socket = bed.connect(bed.via, 'slow.test')
      let reply = ''
      socket
        .on('data', (data) => (reply += String(data)))
        .write(`GET /${ms} HTTP/1.0\r\nHost: slow.test\r\n\r\n`)
      await once(socket, 'data')
      return { isFinished: once(socket, 'close').then(() => reply.endsWith('finished')) }
    })
    const open = await Promise.all(requests)
    await bed.docker('service update -d --force --update-parallelism 0 node')
    assert.deepEqual(await Promise.all(open.map(({ isFinished }) => isFinished)), [true, false])
  })
})
