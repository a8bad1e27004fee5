// Stands in for Hetzner Cloud: one Floating IP, and the servers' metadata. The paths and bodies are those of
// `FloatingIPClient` and `metadata.Client` in github.com/hetznercloud/hcloud-go. Host N is the server with the ID 100 + N.
// It prints a line for each request to the API. Argument: a file with its certificate and key.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { text } from 'node:stream/consumers'

const floatingIp = { id: 4711, ip: '198.51.100.7', type: 'ipv4', server: 0 }
const path = `/v1/floating_ips/${floatingIp.id}`
let assignments = 0

const findHost = ({ socket }: IncomingMessage) => Number(socket.remoteAddress?.split('.').at(-1))
const refuse = (status: number, code: string) => [status, { error: { code, message: code } }] as const

function assign(server: number): void {
  execFileSync('ip', ['route', 'replace', floatingIp.ip, 'via', `10.201.0.${server - 100}`])
  floatingIp.server = server
}

function answer({ method, url, headers }: IncomingMessage, body: string): readonly [number, object] {
  if (headers.authorization !== 'Bearer change-me') return refuse(401, 'unauthorized')
  if (method === 'GET' && url === path) return [200, { floating_ip: floatingIp }]
  if (method !== 'POST' || url !== `${path}/actions/assign`) return refuse(404, 'not_found')
  const [, server] = /^\{"server": ?(10[12])\}$/.exec(body) ?? []
  if (headers['content-type'] !== 'application/json' || server === undefined) return refuse(400, 'json_error')
  if (Number(server) === floatingIp.server) return refuse(422, 'floating_ip_assigned')
  // Every other assignment fails, so that the caller must repeat it.
  if (++assignments % 2 === 1) return refuse(423, 'locked')
  assign(Number(server))
  return [201, { action: { id: assignments, command: 'assign_floating_ip', status: 'running' } }]
}

const pem = readFileSync(process.argv[2] ?? '')
const api = createTlsServer({ cert: pem, key: pem }, (request, response) => {
  void text(request).then((body) => {
    const [status, reply] = answer(request, body)
    console.log(`host-${findHost(request)} ${request.method} ${status}`)
    response.writeHead(status, { 'Content-Type': 'application/json' }).end(JSON.stringify(reply))
  })
})
const metadata = createServer((request, response) => {
  if (request.url === '/hetzner/v1/metadata/instance-id') response.end(String(100 + findHost(request)))
  else response.writeHead(404).end()
})

execFileSync('ip', ['address', 'add', '169.254.169.254/32', 'dev', 'lo'])
assign(101)
await once(api.listen(443), 'listening')
await once(metadata.listen(80, '169.254.169.254'), 'listening')
console.log('ready')
