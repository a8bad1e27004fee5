import { test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { DocumentedProxy } from '../../lib/api/documented-proxy.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { session } from './session.js'

test('a session with the stock CLI on the simulated engine', { skip: needs('cli') }, async (t) => {
  const skepd = await Skepd.start({ engine: 'simulated' })
  const proxy = await DocumentedProxy.start(skepd)
  const docker = new DockerCli(proxy.host)
  t.after(async () => {
    docker.dispose()
    await proxy.stop()
    await skepd.stop()
  })
  await session(t, docker, false)
})
