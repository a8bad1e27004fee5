import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Dockerd } from '../lib/engines/dockerd.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'
import { attachSuite } from './attach-suite.js'

const skip = needs('engine', 'nftables')
if (skip === false) {
  enterOwnNetwork(import.meta.url)
  attachSuite('dockerd', async () => {
    const dockerd = await Dockerd.start({ here: true })
    // Creates the bridge network that Docker's own swarm mode leaves behind.
    const body = { Name: 'docker_gwbridge', Driver: 'bridge' }
    assert.equal((await dockerd.request('POST', '/networks/create', { body })).status, 201)
    return {
      socketPath: dockerd.socketPath,
      importBusybox: (...tags) => dockerd.importBusybox(...tags),
      async restart() {
        await dockerd.kill()
        await dockerd.startAgain()
      },
      stop: () => dockerd.stop(),
    }
  })
} else {
  describe('interfaces of containers: dockerd', { skip }, () => it('is skipped', () => undefined))
}
