import { spawn } from 'node:child_process'
import { connect, createServer } from 'node:tls'

// `listen|ADDRESS COMMAND`: connects two shell commands through TLS. The client ends after the server's command has.

const [address = '', command = ''] = process.argv.slice(2)
const port = 4433
const psk = Buffer.alloc(32, 1)
const ciphers = 'TLS_AES_128_GCM_SHA256'
const child = spawn('sh', ['-ec', command], { stdio: ['pipe', 'pipe', 'inherit'] })

if (address === 'listen') {
  const server = createServer({ ciphers, pskCallback: () => psk, allowHalfOpen: true }, (socket) => {
    socket.pipe(child.stdin)
    child.once('exit', (code) => socket.end(`exit ${code}`))
    server.close()
  })
  server.listen(port)
} else {
  const pskCallback = () => ({ psk, identity: 'test' })
  const socket = connect({ host: address, port, ciphers, pskCallback, checkServerIdentity: () => undefined })
  child.stdout.pipe(socket).pipe(process.stdout)
}
