import { test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { needs } from '../../lib/needs.js'
import { enterOwnNetwork } from '../../lib/runner/own-network.js'
import { Podman } from '../../lib/engines/podman.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { session } from './session.js'

// skepd and Podman must see the same network namespaces, and no other skepd may hold the network's lock.
const skip = needs('cli', 'podman', 'nftables')
if (skip === false) enterOwnNetwork(import.meta.url)

test('a session with the stock CLI on Podman', { skip }, async (t) => {
  const podman = await Podman.start({ here: true })
  t.after(() => podman.stop())
  await podman.importBusybox('busybox:latest', 'busybox:other')
  const skepd = await Skepd.start({ engine: podman.host })
  const docker = new DockerCli(skepd.host)
  t.after(async () => {
    docker.dispose()
    await skepd.stop()
  })
  await session(t, docker, true)
})
