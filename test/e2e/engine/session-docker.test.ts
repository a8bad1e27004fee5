import { test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { session } from './session.js'

const skip = needs('cli', 'engine')
test('a session with the stock CLI on the current Docker', { skip }, async (t) => {
  const dockerd = await Dockerd.start()
  t.after(() => dockerd.stop())
  await dockerd.importBusybox('busybox:latest', 'busybox:other')
  const skepd = await Skepd.start({ engine: dockerd.host })
  const docker = new DockerCli(skepd.host)
  t.after(async () => {
    docker.dispose()
    await skepd.stop()
  })
  await session(t, docker, true)
})
