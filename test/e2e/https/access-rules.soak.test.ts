import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { withoutPrefix } from '../../../src/model/networks/ip.js'
import { proxyNetwork } from '../../../src/model/services/sites.js'
import type { TaskResponse } from '../../../src/routes/schema/types.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { usesShippedImages } from '../../lib/images/shipped-images.js'
import { SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'

/** The password is `sesame`. */
const costlyUser = 'ann:$2y$12$AqYYnBeaRHUUIiakxRojYOwcJcYUv6WEkNXUjrzOLysRKpfID0SoG'

const site = (routes: string, labels: object = {}, more: object = {}) => ({
  image: 'site',
  deploy: {
    labels: { 'skep.http': routes, 'skep.http.tls': 'off', ...labels },
    update_config: { monitor: '500ms' },
    placement: { constraints: ['node.hostname==node-1'] },
    ...more,
  },
})

describe('the protections of sites', { skip: needs(...siteNeeds) }, () => {
  let bed: SiteBed
  const host = (number: number) => bed.swarm.hosts.host(number)
  /** Returns the status of each request from outside. A URL may have a range, such as `[1-9]`. */
  const statuses = async (number: number, ...args: readonly string[]) =>
    (await bed.curl(host(number), '-w', '<%{http_code}>', ...args)).match(/(?<=<)\d{3}(?=>)/g)?.join(' ') ??
    ''
  /** Whether the proxy on a host can connect to a service's task, which runs on the first host. */
  async function reaches(number: number, service: string): Promise<boolean> {
    const [[proxy = ''], task] = await Promise.all([
      host(number).containersOf('skep-http'),
      bed.docker(`service ps -q --filter desired-state=running ${service}`),
    ])
    const [{ NetworksAttachments: networks }] = JSON.parse(await bed.docker(`inspect ${task.trim()}`)) as [
      TaskResponse,
    ]
    const [address] = networks?.find(({ Network }) => Network.ID === proxyNetwork.id)?.Addresses ?? []
    const get = `timeout 5 wget -Y off -qO- http://${withoutPrefix(address ?? assert.fail())}:8080/ || true`
    return (await host(number).shellIn(proxy, get)).includes('/ 0')
  }
  const deploy = (stack: string, services: object) =>
    bed.deployCompose(stack, { services, secrets: { users: { file: join(bed.via.dir, 'users') } } })
  const shop = {
    web: site('shop.test:8080'),
    admin: site('admin.test:8080', { 'skep.http.auth': 'secret:shop_users' }),
    office: site('office.test:8080', { 'skep.http.allow': '10.0.0.0/8,172.16.0.0/12' }),
  }

  before(async () => {
    bed = await SiteBed.create('worker')
    writeFileSync(join(bed.via.dir, 'users'), costlyUser)
    if (usesShippedImages) succeeded(await bed.turnOn())
    else await bed.createProxy({ Mode: { Replicated: { Replicas: 3 } } })
    await bed.serves('http://any.test/skep-health')
    succeeded(await deploy('shop', shop))
  })
  after(() => bed.stop())

  test("a container reaches a public site, but passes no allow list with its node's addresses", async () => {
    for (const number of [1, 2]) {
      const [, device] = /dev (\S+)/.exec(host(number).run(`ip route get ${host(3).address}`)) ?? []
      host(number).run(`ip addr add 10.202.0.${number}/24 dev ${device}`)
    }
    const [container = ''] = await host(1).containersOf('shop_web')
    const get = (name: string, address: string) =>
      host(1).shellIn(container, `wget -Y off -qO- --header 'Host: ${name}' http://${address}/ 2>&1 || true`)
    for (const address of [...bed.addresses, '10.202.0.2']) {
      assert.match(
        await get('shop.test', address),
        /^ (10\.20[12]|172\.\d+)\.0\.1 http/,
        'the list covers it',
      )
      await eventually(`403 at ${address}`, async () => (await get('office.test', address)).includes('403'))
    }
    assert.equal(await statuses(2, 'http://office.test'), '200')

    // The control: with its node's address in the proxies' list, the container passes.
    const office = site('office.test:8080', { 'skep.http.allow': `10.0.0.0/8,${host(1).address}` })
    succeeded(await deploy('shop', { office }))
    assert.match(await get('office.test', host(2).address), /^ 10\.201\.0\.1 http/)
  })

  test('a rollback shuts out the strangers that a mistaken release has let in', async (t) => {
    t.after(() => bed.docker('stack rm oops'))
    const release = (allow: string) =>
      deploy('oops', { web: site('oops.test:8080', { 'skep.http.allow': allow }) })
    const answers = (status: string) =>
      eventually(`the status ${status}`, async () => (await statuses(1, 'http://oops.test/')) === status)
    succeeded(await release('192.0.2.7,198.51.100.1'))
    await answers('403')
    succeeded(await release('10.0.0.0/8,192.0.2.0/24'))
    await answers('200')
    for (const name of ['oops', 'oops_web']) {
      const { stdout } = await bed.skep('rollback', name, '--to', '1', '--dry-run')
      assert.match(stdout, /skep\.http\.allow\]: \S+ -> 192\.0\.2\.7$/m)
    }
    succeeded(await bed.skep('rollback', 'oops', '--to', '1'))
    assert.equal(await statuses(1, 'http://oops.test/'), '403')
  })

  test('the proxy trusts no subnet with a node in it', async () => {
    for (const option of ['--trust', '--proxy-protocol']) {
      const { code, stderr } = await bed.skep('http', 'on', option, '10.201.0.0/24')
      assert.equal(code, 1)
      assert.match(stderr, /10\.201\.0\.0\/24 includes 10\.201\.0\.\d of node-\d/)
    }
  })

  test('wrong passwords are limited, but not a browser that has logged in at the same address', async (t) => {
    const jar = join(bed.via.dir, 'cookies')
    const atOnce = ['--parallel', '--parallel-immediate']
    const reply = await bed.curl(host(1), '-i', '-c', jar, '-u', 'ann:sesame', 'http://admin.test/headers')
    assert.match(reply, /Set-Cookie: session=1/)
    const guesses = [...atOnce, 'http://ann:[1-30]@admin.test']
    const limited = await statuses(2, ...guesses)
    const assets = await statuses(2, ...atOnce, '-b', jar, '-u', 'ann:sesame', 'http://admin.test/[1-100]')
    // The control: the cookie leads past the limit, but not past the password.
    const unlimited = await statuses(2, '-b', jar, ...guesses)
    t.diagnostic(`30 guesses: ${limited}`)
    assert.match(limited, /^((401|429) ?){30}$/)
    assert.match(limited, /(429.*){15}/)
    assert.match(unlimited, /^(401 ?){30}$/)
    assert.match(assets, /^(200 ?){100}$/)
    assert.match(await statuses(2, ...atOnce, 'http://admin.test/[1-30]'), /^(401 ?){30}$/)
    const withoutCookie = await statuses(3, ...atOnce, '-u', 'ann:sesame', 'http://admin.test/[1-30]')
    assert.deepEqual(new Set(withoutCookie.split(' ')), new Set(['200', '429']))
  })

  test('a site whose secret is gone answers 503, and the status says why', async () => {
    await bed.docker('secret create gone -', costlyUser)
    await bed.docker(
      'service create -q --name gone --replicas 2 --update-delay 1h -l skep.http=gone.test:8080 -l skep.http.tls=off site',
    )
    // One task gets the password. It outlasts its release, because its successor fits nowhere.
    await bed.docker(
      'service update -d --label-add skep.http.auth=secret:gone --secret-add gone --env-add NAME=protected gone',
    )
    await eventually('the protected task', async () =>
      (await bed.curl(host(1), '-u', 'ann:sesame', 'http://gone.test')).startsWith('protected'),
    )
    await bed.docker(
      'service update -d --label-rm skep.http.auth --secret-rm gone --reserve-memory 900g gone',
    )
    // As in Docker, a mounted secret can go once the newest spec lacks it. The label alone would keep it.
    await bed.docker('secret rm gone')
    await eventually('503', async () => (await statuses(1, 'http://gone.test')) === '503')
    assert.equal(await statuses(1, '-u', 'ann:sesame', 'http://gone.test'), '503')
    assert.match((await bed.skep('status')).stdout, /gone.test is not served: secret gone does not exist/)
    await bed.docker('service rm gone')
  })

  test('the image that ships drops a header that PHP reads as X-Forwarded-For, and its stand-in does not', async () => {
    const headers = await bed.curl(host(1), '-H', 'X.Forwarded.For: forged', 'http://shop.test/headers')
    assert.equal(headers.includes('forged'), !usesShippedImages, headers)
  })

  test('a new password is not deployed while a proxy lacks it, but other changes are', async (t) => {
    const wiki = (labels = {}) => ({ web: site('wiki.test:8080', labels, { mode: 'global', placement: {} }) })
    const protect = () => deploy('wiki', wiki({ 'skep.http.auth': 'secret:wiki_users' }))
    succeeded(await deploy('wiki', wiki()))
    await bed.swarm.skepd(host(2)).kill()
    try {
      const { code, stdout, stderr } = await protect()
      t.diagnostic(stderr)
      const text = /the proxy on node-2 may still serve wiki_web without its current passwords/
      assert.equal(code, 4, stdout + stderr)
      assert.match(stderr, text)
      assert.match((await bed.skep('status')).stdout, text)
      // The control: the service has converged, which used to be enough, and that node is open.
      assert.match(stdout, /wiki_web +running/)
      assert.match(await statuses(2, 'http://wiki.test/[1-3]'), /200/)
      assert.equal(await statuses(1, 'http://wiki.test'), '401')

      succeeded(await deploy('shop', { admin: { ...shop.admin, environment: { NAME: 'new' } } }))
      // The stale proxy still serves the tasks that it knows, but reaches no newer one at a reused address.
      assert.equal(await statuses(2, 'http://shop.test'), '200')
      assert.deepEqual([await reaches(2, 'shop_web'), await reaches(2, 'shop_admin')], [true, false])
      assert.ok(await reaches(3, 'shop_admin'))

      const update = 'service update -d --label-add skep.http.allow=192.0.2.7 shop_office'
      assert.match(
        (await bed.swarm.at(bed.via).run(update.split(' '))).stderr,
        /the proxy on node-2 may serve/,
      )
    } finally {
      await bed.swarm.skepd(host(2)).restart()
    }
    await eventually('the status', async () => (await bed.skep('status')).code === 0)
    succeeded(await protect())
    assert.equal(await statuses(2, 'http://wiki.test'), '401')
  })

  test("a stack's routes cannot fill the proxy's memory", async (t) => {
    await bed.docker('service update -q --replicas 1 --constraint-add node.hostname==node-1 skep-http')
    const proxy = () =>
      eventually('one proxy', async () => {
        const ids = await host(1).containersOf('skep-http')
        return ids.length === 1 && ids[0]
      })
    const deployPaths = (services: number, paths: number) => {
      const routes = (name: number) =>
        Array.from({ length: paths }, (_, at) => `s${name}.test/${at}${'/a'.repeat(110)}:8080`).join()
      const all = Array.from({ length: services }, (_, name) => [
        `s${name}`,
        site(routes(name), { 'skep.http.allow': '192.0.2.7' }, { replicas: 0 }),
      ])
      const file = join(bed.via.dir, 'big.yaml')
      writeFileSync(file, JSON.stringify({ services: Object.fromEntries(all) }))
      return bed.skep('deploy', '--detach', '-c', file, 'big')
    }
    const heapMib = async (container: string) =>
      Number(/RssAnon:\s+(\d+)/.exec(await host(1).docker.ok(`exec ${container} cat /proc/1/status`))?.[1]) >>
      10
    const first = await proxy()
    for (const paths of [100, 5]) {
      const { code, stderr } = await deployPaths(6, paths)
      assert.equal(code, 1)
      assert.match(stderr, /the sites of stack big would take/)
    }
    succeeded(await deployPaths(6, 4))
    await eventually('the routes', async () => (await bed.skep('status', 'big')).code === 0)
    t.diagnostic(`at the limit, the proxy takes ${await heapMib(first)} MiB`)
    assert.ok((await heapMib(first)) < 256)
    assert.equal(await statuses(1, 'http://shop.test'), '200')

    // The control: the managers believe in more memory than the proxy has.
    await bed.docker('service update -q --limit-memory 16g --restart-condition none skep-http')
    const second = await proxy()
    await host(1).docker.ok(`update --memory 512m --memory-swap 512m ${second}`)
    succeeded(await deployPaths(6, 100))
    await eventually('the end of the proxy', async () =>
      (await host(1).docker.ok(`inspect -f {{.State.ExitCode}} ${second}`)).includes('137'),
    )
  })
})
