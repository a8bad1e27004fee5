import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DataPathNode } from '../../src/model/networks/data-path.js'
import { encryptionPhases, type EncryptionPhase } from '../../src/model/networks/encryption.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { DataPathLab, endpoint, network, service } from '../lib/network/dataplane-lab.js'

const port = 8080
const server = '10.0.2.12'

for (const prefix of ['10.201.0.', 'fd77::']) {
  test(
    `nodes at ${prefix}N pass through all phases without a failed connection`,
    { skip: needs('wireguard') },
    async (t) => {
      const lab = await DataPathLab.create(2)
      t.after(() => lab.stop())
      const nodes = new Map<string, DataPathNode>()
      for (const [at, host] of lab.hosts.entries()) {
        await host.call('openNetwork', network)
        const { publicKey = '' } = await host.call('description')
        const index = at + 1
        nodes.set(`node${index}`, { id: `node${index}`, index, addr: `${prefix}${index}`, publicKey })
      }
      const client = await lab.container(1, 11)
      await (await lab.container(2, 12)).call('listen', port)
      const enter = async (encryption: EncryptionPhase) => {
        for (const [at, host] of lab.hosts.entries()) {
          const tables = lab.tables(at + 1, [endpoint(1, 11), endpoint(2, 12)], service)
          await host.call('setTables', { ...tables, nodes, encryption })
        }
        await eventually(`an answer in the phase ${encryption}`, () => client.ask(server, port))
      }

      await enter('off')
      const endLoad = client.load(server, port, 'tcp', { timeoutMs: 20_000 })
      for (const phase of encryptionPhases.slice(1)) {
        await enter(phase)
        assert.match(lab.run(1, 'ip -n c11 link show eth0'), /mtu 1370/)
        if (phase === 'on')
          assert.match(lab.run(1, `bridge -n sk-${network.id.slice(0, 12)} fdb`), /dst 243\.0\.0\.2/)
      }
      await enter('off')
      assert.deepEqual((await endLoad()).failures, [])
      assert.doesNotMatch(lab.run(1, 'ip link'), /skwg/)
      assert.deepEqual(await lab.hosts[0]?.call('diff'), [])
    },
  )
}
