import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { request as httpRequest, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { connect, type Socket } from 'node:net'
import { after, afterEach, describe, it } from 'node:test'
import { DockerEngine } from '../../../../src/worker/engine/index.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { serveEngine } from '../../../lib/engines/engine-server.js'
import { eventually } from '../../../lib/eventually.js'
import { SocketServer } from '../../../lib/engines/socket-server.js'

type Listener = Parameters<Server['on']>[1]

/** A fake engine whose responses the test controls, with Skep's proxy in front of it. */
class ProxiedEngine extends SocketServer {
  handler: (request: IncomingMessage, response: ServerResponse) => void = () => undefined
  #front: SocketServer | undefined

  constructor() {
    super()
    this.server.on('request', (request, response) => {
      if (request.url === '/version') {
        response.end(JSON.stringify({ Version: '1', ApiVersion: '1.41', MinAPIVersion: '1.24' }))
      } else if (request.url === '/_ping') {
        response.end('OK')
      } else if (request.url === '/v1.41/info') {
        response.end(JSON.stringify({ Swarm: { LocalNodeState: 'inactive' } }))
      } else this.handler(request, response)
    })
  }

  async open(): Promise<string> {
    await this.listen()
    const engine = await DockerEngine.open(systemEnv(silentLog), this.socketPath)
    this.#front = await serveEngine(engine)
    return this.#front.socketPath
  }

  override async stop(): Promise<void> {
    await this.#front?.stop()
    await super.stop()
  }
}

describe('pass-through', () => {
  let rig = new ProxiedEngine()
  let socketPath = ''
  const open = async () => {
    rig = new ProxiedEngine()
    socketPath = await rig.open()
  }
  afterEach(() => rig.stop())
  after(() => rig.stop())

  const get = async (path: string, options: { method?: string; headers?: Record<string, string> } = {}) => {
    const request = httpRequest({ socketPath, path, agent: false, ...options })
    request.end()
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    return { request, response }
  }
  const read = async (stream: AsyncIterable<Buffer>) => {
    const chunks: Buffer[] = []
    for await (const chunk of stream) chunks.push(chunk)
    return Buffer.concat(chunks)
  }

  it('keeps bodies and headers as they are, both ways', async () => {
    await open()
    const sent = randomBytes(3_000_000)
    let seen: IncomingMessage | undefined
    rig.handler = (request, response) => {
      seen = request
      response.sendDate = false
      response.writeHead(
        201,
        'Made',
        [
          ['X-Twice', 'a'],
          ['X-Twice', 'b'],
          ['Docker-Content-Digest', 'sha256:1'],
        ].flat(),
      )
      request.pipe(response)
    }
    const request = httpRequest({
      socketPath,
      path: '/v1.41/images/load?quiet=1',
      method: 'POST',
      agent: false,
      headers: { 'X-Registry-Auth': 'e30=', 'Content-Type': 'application/x-tar' },
    })
    request.end(sent)
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    assert.deepEqual(await read(response), sent)
    assert.equal(response.statusCode, 201)
    assert.equal(response.statusMessage, 'Made')
    assert.equal(response.headers['x-twice'], 'a, b')
    assert.equal(response.headers['date'], undefined)
    assert.equal(seen?.url, '/v1.41/images/load?quiet=1')
    assert.equal(seen?.headers['x-registry-auth'], 'e30=')
    assert.equal(seen?.headers['content-type'], 'application/x-tar')
    // With `Connection: close`, the engine could close between its response and the request's last write.
    assert.equal(seen?.headers['connection'], 'keep-alive')
  })

  it('uses a version that the engine supports', async () => {
    await open()
    const paths: (string | undefined)[] = []
    rig.handler = (request, response) => {
      paths.push(request.url)
      response.end()
    }
    for (const path of ['/v1.51/a', '/v1.30/a', '/v1.12/a', '/a?b=/v1.99/c']) await get(path)
    assert.deepEqual(paths, ['/v1.41/a', '/v1.30/a', '/v1.24/a', '/v1.41/a?b=/v1.99/c'])
  })

  it('passes on the headers before the body arrives', async () => {
    await open()
    let end = (): void => undefined
    rig.handler = (_request, response) => {
      response.flushHeaders()
      end = () => response.end('late')
    }
    const { response } = await get('/events')
    assert.equal(response.statusCode, 200)
    end()
    assert.equal((await read(response)).toString(), 'late')
  })

  it("applies a slow client's backpressure to the engine", async () => {
    await open()
    let written = 0
    let full = false
    rig.handler = (_request, response) => {
      const chunk = Buffer.alloc(65_536)
      const more = () => {
        while (written < 200_000_000) {
          written += chunk.length
          if (!response.write(chunk)) {
            full = true
            response.once('drain', more)
            return
          }
        }
      }
      more()
    }
    const { response } = await get('/images/get')
    response.pause()
    await eventually('the engine to be held up', () => full)
    let before = -1
    await eventually('the stream to stand still', async () => {
      const still = written === before
      before = written
      await new Promise((resolve) => setTimeout(resolve, 100))
      return still
    })
    assert.ok(written < 20_000_000, `${written} bytes are somewhere in between`)
    response.destroy()
  })

  it('ends the request to the engine when the client disconnects', async () => {
    await open()
    let gone = false
    rig.handler = (_request, response) => {
      response.write('first')
      response.once('close', () => {
        gone = true
      })
    }
    const { response } = await get('/containers/a/logs?follow=1')
    response.once('error', () => undefined)
    await once(response, 'data')
    response.destroy()
    await eventually('the engine to see it', () => gone)
  })

  it('closes the connection when the engine aborts its response', async () => {
    await open()
    rig.handler = (_request, response) => {
      response.write('first')
      setImmediate(() => response.destroy())
    }
    const { response } = await get('/containers/a/logs?follow=1')
    await assert.rejects(read(response), /aborted/)
  })

  it('returns an error when the engine is down', async () => {
    await open()
    await rig.close()
    const request = httpRequest({ socketPath, path: '/build', method: 'POST', agent: false })
    request.end(Buffer.alloc(100_000))
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    assert.equal(response.statusCode, 503)
    assert.equal(response.headers['content-type'], 'application/json')
    const { message } = JSON.parse((await read(response)).toString()) as { message: string }
    assert.match(message, /^the container engine at unix:\/\/.* cannot be reached: /)
  })

  it('adds no chunked encoding to a response that ends with its connection', async () => {
    await open()
    rig.handler = (request) => {
      request.socket.end(
        'HTTP/1.1 200 OK\r\nContent-Type: application/vnd.docker.raw-stream\r\n\r\nraw bytes',
      )
    }
    const socket = connect(socketPath)
    socket.write('POST /v1.41/containers/a/attach HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n')
    const received = (await read(socket)).toString()
    assert.match(received, /^HTTP\/1\.1 200 OK\r\n/)
    assert.doesNotMatch(received, /chunked/i)
    assert.match(received, /\r\n\r\nraw bytes$/)
  })

  const upgradeHead = (path: string, protocol = 'tcp') =>
    `POST ${path} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\nX-Odd-Case: 1\r\n\r\n`
  const onUpgrade = (listener: (request: IncomingMessage, socket: Socket, head: Buffer) => void) =>
    rig.server.on('upgrade', listener as Listener)
  const until = async (socket: Socket, text: string) => {
    let seen = ''
    while (!seen.includes(text)) seen += String((await once(socket, 'data'))[0])
    return seen
  }

  it('pipes an upgraded connection with half-close', async () => {
    await open()
    let head: IncomingMessage | undefined
    onUpgrade((request, socket, first) => {
      head = request
      socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n')
      const chunks: Buffer[] = [first]
      socket.on('data', (chunk) => chunks.push(chunk))
      // Like `wc`, this engine responds only after the client has closed its side.
      socket.once('end', () => socket.end(`got ${Buffer.concat(chunks).toString()}`))
    })
    const socket = connect({ path: socketPath, allowHalfOpen: true })
    // The first payload bytes arrive together with the request headers.
    socket.write(`${upgradeHead('/v1.51/exec/a/start')}one `)
    await until(socket, '101 UPGRADED')
    socket.end('two')
    assert.equal((await read(socket)).toString().replace(/^[\s\S]*\r\n\r\n/, ''), 'got one two')
    assert.equal(head?.url, '/v1.41/exec/a/start')
    assert.ok(head?.rawHeaders.includes('X-Odd-Case'))
  })

  it('sends the body of an upgrade together with its headers, as dockerd requires', async () => {
    await open()
    const firsts: string[] = []
    onUpgrade((request, socket, first) => {
      // Newer versions of Node.js parse the body. Older ones leave it at the start of the upgraded stream.
      firsts.push(String((request.read() as Buffer | null) ?? first))
      socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n')
      socket.pipe(socket)
    })
    const head = upgradeHead('/containers/a/attach').replace('Host: x', 'Host: x\r\nContent-Length: 8')
    const socket = connect({ path: socketPath, allowHalfOpen: true })
    socket.write(head)
    socket.write('{"a')
    // Send the rest only after Skep has read the first part.
    await new Promise((resolve) => setImmediate(resolve))
    await new Promise((resolve) => setImmediate(resolve))
    socket.write('":1} ')
    await until(socket, '101 UPGRADED')
    socket.end('stdin')
    assert.equal((await read(socket)).toString(), 'stdin')
    assert.deepEqual(firsts, ['{"a":1} '])
  })

  it('pipes a 200 response that hijacks the connection', async () => {
    await open()
    onUpgrade((_request, socket) => {
      socket.write('HTTP/1.1 200 OK\r\nContent-Type: application/vnd.docker.raw-stream\r\n\r\n')
      socket.pipe(socket)
    })
    const socket = connect({ path: socketPath, allowHalfOpen: true })
    socket.write(upgradeHead('/containers/a/attach'))
    await until(socket, '200 OK')
    socket.end('echo')
    assert.equal((await read(socket)).toString(), 'echo')
  })

  for (const [what, response] of Object.entries({
    'a refused upgrade': '404 Not Found\r\nContent-Length: 2\r\n\r\nno',
    'a detached exec': '200 OK\r\nContent-Length: 0\r\n\r\n',
    'a chunked response': '200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
  })) {
    it(`closes the connection after ${what}, so that no request bypasses the routes`, async () => {
      await open()
      let smuggled = ''
      onUpgrade((_request, socket, first) => {
        smuggled += String(first)
        // Acts like a server that keeps the connection open for the next request.
        socket.write(`HTTP/1.1 ${response}`)
        socket.on('data', (chunk) => (smuggled += String(chunk))).once('end', () => socket.end())
      })
      const next = 'GET /v1.41/services HTTP/1.1\r\nHost: x\r\n\r\n'
      const socket = connect({ path: socketPath, allowHalfOpen: true })
      socket.write(upgradeHead('/exec/a/start') + next)
      await until(socket, response)
      socket.end(next)
      assert.equal((await read(socket)).toString(), '')
      assert.equal(smuggled, '')
    })
  }

  it('closes the connection to the engine when an upgraded client disconnects', async () => {
    await open()
    let gone = false
    onUpgrade((_request, socket) => {
      socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n')
      socket.on('error', () => undefined)
      socket.once('close', () => {
        gone = true
      })
      const write = () => {
        if (!gone) socket.write('x', () => setImmediate(write))
      }
      write()
    })
    const socket = connect(socketPath)
    socket.write(upgradeHead('/session', 'h2c'))
    await until(socket, '101')
    socket.destroy()
    await eventually('the engine to see it', () => gone)
  })

  it('refuses an upgrade when the engine is down', async () => {
    await open()
    await rig.close()
    const socket = connect(socketPath)
    socket.write(upgradeHead('/exec/a/start'))
    assert.match((await read(socket)).toString(), /^HTTP\/1\.1 503 [\s\S]*"message":"the container engine/)
  })

  it('refuses an engine that is in a swarm of its own', async () => {
    rig = new ProxiedEngine()
    rig.server.removeAllListeners('request')
    rig.server.on('request', (request: IncomingMessage, response: ServerResponse) => {
      const body =
        request.url === '/version'
          ? { ApiVersion: '1.41', Version: '20' }
          : { Swarm: { LocalNodeState: 'active' } }
      response.end(JSON.stringify(body))
    })
    await rig.listen()
    await assert.rejects(
      DockerEngine.open(systemEnv(silentLog), rig.socketPath),
      /is itself in swarm mode \(active\)/,
    )
  })
})
