// Servers and clients of gRPC and Socket.IO, a server that speaks only TLS, and a slow one. `real-sites` runs them.
const { readFileSync } = require('node:fs')
const { hostname } = require('node:os')
const grpc = require('@grpc/grpc-js')

const toBytes = (text) => Buffer.from(text)
const codecs = {
  requestSerialize: toBytes,
  responseSerialize: toBytes,
  requestDeserialize: String,
  responseDeserialize: String,
}
const greeter = { greet: { path: '/test.Greeter/Greet', ...codecs } }

const commands = {
  serve() {
    const server = new grpc.Server()
    server.addService(greeter, {
      greet: ({ request }, reply) =>
        request === 'nobody' ? reply({ code: grpc.status.INTERNAL }) : reply(null, `hello ${request}`),
    })
    server.bindAsync('0.0.0.0:50051', grpc.ServerCredentials.createInsecure(), () => undefined)
    require('socket.io')(3000).on('connection', (socket) => socket.on('who', (reply) => reply(hostname())))
    const pem = readFileSync('/run/secrets/pem')
    require('node:https')
      .createServer({ cert: pem, key: pem }, (_, response) => response.end('over TLS'))
      .listen(8443)
    require('node:http')
      .createServer(({ url }, response) => {
        response.write('begun ')
        setTimeout(() => response.end('finished'), Number(url.slice(1)))
      })
      .listen(8080)
    process.on('SIGTERM', () => process.exit(0))
  },

  greet(address, host, rootFile, name) {
    const Client = grpc.makeGenericClientConstructor(greeter, 'Greeter')
    const options = {
      'grpc.ssl_target_name_override': host,
      'grpc.default_authority': host,
      'grpc.enable_http_proxy': 0,
    }
    const client = new Client(`${address}:443`, grpc.credentials.createSsl(readFileSync(rootFile)), options)
    client.greet(name, (error, reply) => console.log(error ? grpc.status[error.code] : reply))
  },

  /** Prints the task of each client's session, or `broken`. Long polling fails as soon as a request reaches another task. */
  async chat(address, host, ...clients) {
    for (const localAddress of clients) {
      const agent = new (require('node:https').Agent)({
        localAddress,
        rejectUnauthorized: false,
        autoSelectFamily: false,
        lookup: (_name, _options, found) => found(null, address, 4),
      })
      const socket = require('socket.io-client')(`https://${host}`, {
        agent,
        transports: ['polling'],
        reconnection: false,
        forceNew: true,
      })
      try {
        for (let count = 0; count < 5; count++) await socket.timeout(10_000).emitWithAck('who')
        console.log(await socket.timeout(10_000).emitWithAck('who'))
      } catch {
        console.log('broken')
      }
    }
    process.exit(0)
  },
}

commands[process.argv[2]](...process.argv.slice(3))
