import { Socket as UdpSocket } from 'node:dgram'
import { mkdtempSync, rmdirSync } from 'node:fs'
import { Server } from 'node:net'
import { resolve } from 'node:path'
import { becomeUser } from '../../../env/helper-users.js'
import { silentLog } from '../../../env/log.js'
import { systemEnv } from '../../../env/system.js'
import { Channel } from './channel.js'
import { cFunction } from '../../../env/libc.js'
import type { DialRequest, DialResponse, DnsServerRequest } from './protocol.js'
import { DnsServer } from './server/server.js'

/** The unprivileged process that answers DNS queries. It can use only the sockets that its privileged helper sends. */

// Chroot into a deleted directory, so that this process can neither see nor create any files.
const root = resolve(mkdtempSync('dns-root-'))
process.chdir(root)
rmdirSync(root)
cFunction('int', 'chroot', 'const char *')('.')
becomeUser('dnsServer')

const server = new DnsServer(systemEnv(silentLog), (request) => monitor.request(request))
const monitor: Channel<DialRequest, DialResponse> = new Channel(process, async ({ body, socket }) => {
  const request = body as DnsServerRequest
  if (request.type === 'change') server.change(request.change)
  if (request.type === 'close') server.close(request.sandbox)
  if (request.type === 'listen' && (socket instanceof UdpSocket || socket instanceof Server)) {
    server.listen(request.sandbox, socket)
  }
  return { body: undefined }
})
process.on('disconnect', () => process.exit(0))
