import { once } from 'node:events'
import { readFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, type ConnectionOptions } from 'node:tls'
import { newImportedRoot } from '../test/lib/fakes/certificates.js'
import { eventually } from '../test/lib/eventually.js'
import { skep } from '../test/lib/clients/skep-cli.js'
import { Skepd } from '../test/lib/cluster/skepd.js'
import { addUser } from '../test/lib/cluster/users.js'
import { shopService } from '../test/lib/attacks/ways-out.js'
import { HttpConnection } from './lib/http-connection.js'
import { above, quantile, type Row } from './lib/table.js'

const clients = 4
const roundMs = 700
const rounds = 7
const goal = 0.8

/** Compares a deployer on the port for users with an administrator on a TLS port of the same daemon. */
export async function measureUsers(onRow: (row: Row) => void): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'skep-bench-'))
  const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
  const { certPem, keyPem } = newImportedRoot()
  writeFileSync(cert, certPem)
  writeFileSync(key, keyPem)
  const skepd = await Skepd.start({
    args: `--host tcp://127.0.0.1:0 --tls --tlscert ${cert} --tlskey ${key}`.split(' '),
  })
  try {
    await skepd.request('POST', '/swarm/init', {
      body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
    })
    await skep({ skepd }, ['label', 'skep.access.listen=127.0.0.38:2376'])
    const user = await addUser(skepd, 'ci', 'deploy', ['shop'])
    const port = Number(
      await eventually('the port', () => /tcp:\/\/127\.0\.0\.1:(\d+)/.exec(skepd.log())?.[1]),
    )
    const admin = await open({ host: '127.0.0.1', port, ca: readFileSync(cert), rejectUnauthorized: false })
    const deployer = await eventually('the port for users', () =>
      open({ host: '127.0.0.38', port: 2376, ...user }),
    )
    for (let at = 0; at < 10; at++)
      await skepd.request('POST', '/services/create', { body: shopService(`shop_${at}`) })

    const head = (line: string) => `${line} HTTP/1.1\r\nHost: localhost\r\n`
    const works = {
      'GET /services, 10 services': () => [`${head('GET /services')}\r\n`],
      'service create and remove': (client: number) => {
        const body = JSON.stringify(shopService(`shop_c${client}`))
        const json = `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`
        return [head('POST /services/create') + json, `${head(`DELETE /services/shop_c${client}`)}\r\n`]
      },
    }
    for (const [name, requestsOf] of Object.entries(works)) {
      const ratios = []
      // The first two rounds warm up.
      for (let round = -2; round < rounds; round++) {
        const [ofAdmin, ofDeployer] = [await rate(admin, requestsOf), await rate(deployer, requestsOf)]
        if (round >= 0) ratios.push(ofDeployer / ofAdmin)
        if (round >= 0) console.error(`  ${name}: ${ofDeployer.toFixed(0)}/s by ${ofAdmin.toFixed(0)}/s`)
      }
      onRow(
        above(
          goal,
          `deployer: ${name}`,
          '× admin',
          quantile(
            ratios.sort((a, b) => a - b),
            0.5,
          ),
        ),
      )
    }
    for (const connection of [...admin, ...deployer]) connection.close()
  } finally {
    await skepd.stop()
    rmSync(folder, { recursive: true })
  }
}

function open(options: ConnectionOptions): Promise<readonly HttpConnection[]> {
  return Promise.all(
    Array.from({ length: clients }, async () => {
      const socket = connect(options)
      await once(socket, 'secureConnect')
      return new HttpConnection(socket.setNoDelay())
    }),
  )
}

/** Returns requests per second. */
async function rate(
  connections: readonly HttpConnection[],
  requestsOf: (client: number) => readonly string[],
): Promise<number> {
  const startMs = performance.now()
  let count = 0
  await Promise.all(
    connections.map(async (connection, client) => {
      const requests = requestsOf(client)
      while (performance.now() - startMs < roundMs) {
        for (const request of requests) {
          const { status, body } = await connection.call(request, false)
          if (status >= 300) throw new Error(`status ${status}: ${body.toString()}`)
          count++
        }
      }
    }),
  )
  return (1000 * count) / (performance.now() - startMs)
}
