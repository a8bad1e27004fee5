// The IPv6 proxy: a separate process that listens on the published ports for IPv6 clients, and forwards them over IPv4,
// as docker-proxy does. It keeps running when skepd exits, so later versions of skepd must stay compatible with the
// protocol below.
//
// Its argument is the name of a control socket in its working directory. On that socket, skepd sends one line for each
// socket, such as `tcp/::/8080/172.18.0.2/8080`, and then the line `end`. The proxy replies with one line for each
// socket: an error message, or nothing. An empty list tells it to exit once its last connection has closed.
import { once } from 'node:events'
import { fstatSync, openSync } from 'node:fs'
import { createServer, isIPv4, isIPv6 } from 'node:net'
import { becomeUser } from '../../../env/helper-users.js'
import { silentLog } from '../../../env/log.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { systemEnv } from '../../../env/system.js'
import { ownTurn } from '../../../env/turns.js'
import { cFunction } from '../../../env/libc.js'
import { isPort } from '../plan/published.js'
import { bindProblem, openForwarding, proxyTitle, type ForwardingSocket } from './sockets.js'

const checkIntervalMs = 1000
/** Size limit for a request on the control socket. It is large enough for a list of every TCP and UDP port. */
const maxRequestLength = 16 * 1024 * 1024

const env = systemEnv(silentLog)
const sockets = new Map<string, ForwardingSocket>()
const requests = new SerialQueue()

async function setTargets(targets: readonly string[]): Promise<string> {
  const desired = new Set(targets)
  for (const [target, socket] of sockets) {
    if (desired.has(target)) continue
    socket.close()
    sockets.delete(target)
  }
  const problems: string[] = []
  for (const target of targets) {
    try {
      if (!sockets.has(target)) sockets.set(target, await open(target))
      problems.push('\n')
    } catch (error) {
      problems.push(`${bindProblem(error)}\n`)
    }
  }
  if (targets.length === 0) control.close()
  return problems.join('')
}

async function open(target: string): Promise<ForwardingSocket> {
  await ownTurn(env)
  const [protocol, address = '', port, host = '', toPort] = target.split('/')
  if (!isIPv6(address) || !isIPv4(host) || ![port, toPort].map(Number).every(isPort))
    throw new Error('invalid socket: it must be PROTOCOL/IPV6/PORT/IPV4/PORT')
  return openForwarding(env, {
    protocol: protocol === 'udp' ? 'udp' : 'tcp',
    address,
    port: Number(port),
    to: { host, port: Number(toPort) },
  })
}

const control = createServer({ allowHalfOpen: true }, (skepd) => {
  let request = ''
  skepd.on('error', () => skepd.destroy())
  skepd.on('data', (chunk) => {
    request += chunk.toString()
    if (request.length > maxRequestLength) skepd.destroy()
  })
  skepd.on('end', () => {
    // Ignores an incomplete request, which means that skepd died while sending it.
    if (!request.endsWith('end\n')) {
      skepd.destroy()
      return
    }
    void requests
      .run(() => setTargets(request.split('\n').slice(0, -2)))
      .then((response) => skepd.end(response))
  })
})

/** Exits once the working directory is deleted, because skepd can no longer reach the control socket in it. */
function exitWithDirectory(directoryFd: number): void {
  if (fstatSync(directoryFd).nlink === 0) process.exit(0)
  if (control.listening) env.after(checkIntervalMs, () => exitWithDirectory(directoryFd))
}

const PR_SET_KEEPCAPS = 8
const LINUX_CAPABILITY_VERSION_3 = 0x20080522
const CAP_NET_BIND_SERVICE = 1 << 10

/** Gives up root, except for the right to listen on ports below 1024. */
function dropPrivileges(): void {
  const isRoot = process.getuid?.() === 0
  if (isRoot) cFunction('int', 'prctl', 'int, long')(PR_SET_KEEPCAPS, 1)
  becomeUser('ipv6Proxy')
  // The effective, permitted and inheritable sets: first the low 32 capabilities of each, then the high ones.
  const sets = Int32Array.of(CAP_NET_BIND_SERVICE, CAP_NET_BIND_SERVICE, 0, 0, 0, 0)
  if (isRoot) cFunction('int', 'capset', 'void *, void *')(Int32Array.of(LINUX_CAPABILITY_VERSION_3, 0), sets)
}

process.title = proxyTitle
process.umask(0o177)
await once(control.listen(process.argv[2]), 'listening')
exitWithDirectory(openSync('.', 'r'))
dropPrivileges()
process.stdout.write('ready\n')
