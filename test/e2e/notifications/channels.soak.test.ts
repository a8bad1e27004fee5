import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { createServer as createTcpServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { eventually } from '../../lib/eventually.js'
import { newImportedRoot, newServerPem } from '../../lib/fakes/certificates.js'
import { condaProgram } from '../../lib/images/packages.js'
import { needs } from '../../lib/needs.js'
import { enterOwnNetwork } from '../../lib/runner/own-network.js'
import { chatHosts, ChatServices, chatUrls } from '../../lib/servers/chat-services.js'
import { mailLogin, startExim } from '../../lib/servers/exim.js'

const skip = needs('cli', 'netns', 'apt', 'conda')
if (skip === false) enterOwnNetwork(import.meta.url)

const ntfyToken = 'tk_hunter2'.padEnd(32, '0')
const ntfyUrl = `ntfy://:${ntfyToken}@127.0.0.1:2586/hunter2?scheme=http`
const silentPort = 2525

function mailUrl(port: number, to: string, password = mailLogin.password, host = 'mail.example.org'): string {
  const login = [mailLogin.user, password].map(encodeURIComponent).join(':')
  return `smtp://${login}@${host}:${port}/?from=skep@example.org&to=${to}`
}

/** Starts the real ntfy, on which only `ntfyToken` can use a topic. */
async function startNtfy(directory: string): Promise<DaemonProcess> {
  const server = new DaemonProcess('ntfy', condaProgram('ntfy', '2.21'), ['serve'], {
    NTFY_LISTEN_HTTP: '127.0.0.1:2586',
    // The test's polling would use up the limit.
    NTFY_VISITOR_REQUEST_LIMIT_EXEMPT_HOSTS: '127.0.0.1',
    NTFY_AUTH_FILE: join(directory, 'ntfy.db'),
    NTFY_AUTH_DEFAULT_ACCESS: 'deny-all',
    NTFY_AUTH_USERS: 'ann:$2a$10$YLiO8U21sX1uhZamTLJXHuxgVC0Z/GKISibrKCLohPgtG7yIxSk4C:admin',
    NTFY_AUTH_TOKENS: `ann:${ntfyToken}`,
  })
  await eventually('ntfy', async () => !server.running || (await fetch('http://127.0.0.1:2586/v1/health')).ok)
  server.assertRunning()
  return server
}

async function readNtfy(): Promise<readonly string[]> {
  const headers = { Authorization: `Bearer ${ntfyToken}` }
  const lines = await (await fetch('http://127.0.0.1:2586/hunter2/json?poll=1', { headers })).text()
  return lines
    .split('\n')
    .filter(Boolean)
    .map((line) => (JSON.parse(line) as { message: string }).message)
}

suite('notifications reach Exim, ntfy, and imitations of the chats', { skip }, () => {
  const chats = new ChatServices()
  const servers: Server[] = []
  let cluster: TestCluster
  let exim: Awaited<ReturnType<typeof startExim>>
  let ntfy: DaemonProcess
  /** Everything that `skep` has printed. */
  let printed = ''

  async function run(...args: readonly string[]) {
    const { code, stdout, stderr } = await skep(cluster.node(1), args)
    printed += stdout + stderr
    return { code, output: stdout + stderr }
  }

  async function tryUrls(...urls: readonly string[]) {
    const { code, output } = await run('label', `skep.notify=${urls.join(' ')}`)
    assert.equal(code, 0, output)
    return run('notify', 'test')
  }

  /** Returns all that each channel has received. */
  async function readChannels(): Promise<Record<string, string>> {
    const readBodies = (address: string) => exim.readMail(address).map((mail) => mail.split('\n\n')[1])
    const received: Record<string, string> = { ntfy: (await readNtfy()).join('\n') }
    for (const name of ['ann', 'bob', 'eve']) received[name] = readBodies(`${name}@example.org`).join('\n')
    for (const name of Object.keys(chatUrls)) {
      const messages = chats.messages.filter(({ service }) => service === name)
      received[name] = messages.map((message) => message.text).join('\n')
    }
    return received
  }

  const waitForAll = (pattern: RegExp) =>
    eventually(`each channel to get ${pattern}`, async () => {
      for (const [name, received] of Object.entries(await readChannels()))
        assert.match(received, pattern, name)
      return true
    })

  before(async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skep-channels-'))
    chmodSync(directory, 0o755)
    const write = (name: string, content: string) => {
      writeFileSync(join(directory, name), content, { mode: 0o644 })
      return join(directory, name)
    }
    const names = [...chatHosts, 'mail.example.org']
    const hosts = `${readFileSync('/etc/hosts', 'utf8')}\n127.0.0.1 impostor.example.org ${names.join(' ')}\n`
    execFileSync('mount', ['--bind', write('hosts', hosts), '/etc/hosts'])
    const root = newImportedRoot()
    const pem = newServerPem(root, names)
    process.env['NODE_EXTRA_CA_CERTS'] = write('root.pem', root.certPem)

    const chatServer = createServer({ cert: pem, key: pem }, (request, response) => {
      void text(request).then((body) => {
        const url = `https://${request.headers.host}${request.url}`
        const { 'content-type': type = '', 'user-agent': agent = '' } = request.headers
        const headers = { 'Content-Type': type, 'User-Agent': agent }
        const reply = chats.respond({ method: request.method ?? '', url, headers, body })
        response.writeHead(reply.status).end(reply.body)
      })
    })
    servers.push(chatServer.listen(443), createTcpServer().listen(silentPort))
    await Promise.all(servers.map((server) => once(server, 'listening')))
    exim = await startExim(directory, write('server.pem', pem))
    ntfy = await startNtfy(directory)
    cluster = await TestCluster.swarm(1)
  })
  after(async () => {
    await cluster?.stop()
    for (const server of [exim?.server, ntfy]) server?.signal('SIGTERM')
    for (const server of servers) server.close()
  })

  test('a test says why each receiver has refused it', async () => {
    const { code, output } = await tryUrls(
      mailUrl(587, 'ops@example.org', 'WRONG-hunter2'),
      mailUrl(587, 'nobody@example.org,ops@example.org'),
      mailUrl(25, 'clear@example.org'),
      mailUrl(465, 'fooled@example.org', mailLogin.password, 'impostor.example.org'),
      mailUrl(26, 'closed@example.org'),
      ntfyUrl.replace('0@', '1@'),
    )
    assert.equal(code, 1)
    for (const reason of [
      /ops@example.org through mail.example.org: Invalid login: 535/,
      /nobody@example.org through [^;]* 550 no such user; smtp:..mail.example.org:587 has accepted/,
      /clear@example.org through [^;]*STARTTLS/,
      /fooled@example.org through [^;]*does not match certificate/,
      /closed@example.org through [^;]*ECONNREFUSED/,
      /2586 responded with status 401: unauthorized/,
    ])
      assert.match(output.replaceAll(/\s+/g, ' '), reason)
  })

  test('each channel gets a problem and its end once, while another never responds', async () => {
    const urls = [
      mailUrl(587, 'ann@example.org'),
      mailUrl(465, 'bob@example.org'),
      'smtp://mail.example.org/?from=skep@example.org&to=eve@example.org',
      ntfyUrl,
      ...Object.values(chatUrls),
    ]
    const tested = await tryUrls(...urls)
    assert.equal(tested.output.match(/has accepted a test message/g)?.length, urls.length, tested.output)
    await waitForAll(/This is a test/)

    const shown = (await run('label')).output.trim().replace('skep.notify=', '')
    assert.equal(
      (await run('label', `skep.notify=${mailUrl(silentPort, 'late@example.org')} ${shown}`)).code,
      0,
    )
    const { docker, skepd } = cluster.node(1)
    await docker.ok('service create -d --no-resolve-image --name big --constraint node.labels.a==b app')
    await waitForAll(/^Problem: service big is pending/m)
    assert.doesNotMatch(skepd.log(), /late@example.org/, 'the others have waited for the silent server')

    await docker.ok('service rm big')
    await waitForAll(/^Ended: service big is pending/m)
    await waitForAll(/^Problem: a notification has not arrived: could not send mail to late@.* longer than/m)
    for (const [name, received] of Object.entries(await readChannels())) {
      const changes = received.match(/^\w+: (service big|a notification)/gm)?.toSorted()
      assert.deepEqual(
        changes,
        ['Ended: service big', 'Problem: a notification', 'Problem: service big'],
        name,
      )
    }
    assert.match(
      exim.readMail('ann@example.org').join(),
      /^Subject: Swarm \w{12}: Problem: service big is pending/m,
    )
  })

  test('no output, response, message or log has a token', async () => {
    const { skepd } = cluster.node(1)
    for (const command of ['status', 'audit', 'keys ls']) await run(...command.split(' '))
    assert.match(printed, /a notification has not arrived/)
    const responses = await Promise.all(['/swarm', '/info'].map((path) => skepd.request('GET', path)))
    const all = [
      printed,
      skepd.log(),
      JSON.stringify([await readChannels(), ...responses.map((one) => one.json())]),
    ]
    assert.doesNotMatch(all.join(), /hunter2/)
  })
})
