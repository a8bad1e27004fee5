import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { stackRecordingsDirectory, stacksDirectory, type StackRecording } from './stacks.js'

/**
 * Records the requests that `docker stack deploy` sends for each test stack:
 * `node dist/test/unit/cli/compose/record-stacks.js /usr/bin/docker`
 */
const [, , program = 'docker'] = process.argv

const info = { Swarm: { LocalNodeState: 'active', ControlAvailable: true } }
const networks = [
  { Name: 'other_net', Id: 'other_net', Scope: 'swarm', Driver: 'overlay' },
  { Name: 'host', Id: 'host', Scope: 'local', Driver: 'host' },
]

mkdirSync(stackRecordingsDirectory, { recursive: true })
for (const name of readdirSync(stacksDirectory)) {
  const recording = await record(name)
  writeFileSync(join(stackRecordingsDirectory, `${name}.json`), JSON.stringify(recording, undefined, 2))
}

async function record(name: string): Promise<Record<keyof StackRecording, readonly unknown[]>> {
  const recording: Record<keyof StackRecording, unknown[]> = {
    networks: [],
    secrets: [],
    configs: [],
    services: [],
  }
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      const [path = ''] = (request.url ?? '').replace(/^\/v[\d.]+/, '').split('?')
      const [, kind = '', id = ''] = path.split('/')
      response.setHeader('Api-Version', '1.51')
      response.setHeader('Content-Type', 'application/json')
      if (request.method === 'POST') {
        const body = JSON.parse(Buffer.concat(chunks).toString()) as { readonly Name: string }
        recording[kind as keyof StackRecording].push(body)
        response.statusCode = 201
        response.end(JSON.stringify({ ID: body.Name, Id: body.Name }))
        return
      }
      const found = respond(kind, id, recording)
      response.statusCode = found === undefined ? 404 : 200
      response.end(JSON.stringify(found ?? { message: 'not found' }))
    })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const config = mkdtempSync(join(tmpdir(), 'skep-cli-'))
  const { port } = server.address() as AddressInfo
  const args = ['stack', 'deploy', '--detach', '--resolve-image=never', '-c', 'compose.yaml', 'shop']
  const child = spawn(resolve(program), args, {
    cwd: join(stacksDirectory, name),
    env: { DOCKER_HOST: `tcp://127.0.0.1:${port}`, DOCKER_CONFIG: config, HOME: config },
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const [code] = (await once(child, 'close')) as [number | null]
  server.close()
  rmSync(config, { recursive: true })
  if (code !== 0) throw new Error(`docker stack deploy ended with ${code} for ${name}`)
  return recording
}

/** Responds to the CLI's lookups as a swarm that has only the `external` objects. */
function respond(kind: string, id: string, recording: Record<keyof StackRecording, unknown[]>): unknown {
  if (kind === '_ping') return 'OK'
  if (kind === 'info') return info
  if (kind === 'networks' && id !== '') return networks.find(({ Name }) => Name === id)
  if (id !== '') return undefined
  // The CLI looks up the IDs of secrets and configs that it has just created.
  if (kind === 'secrets' || kind === 'configs') {
    const names = [...recording[kind].map((body) => (body as { readonly Name: string }).Name), 'given']
    return names.map((name) => ({ ID: name, Spec: { Name: name } }))
  }
  return []
}
