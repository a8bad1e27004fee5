import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { NetworkBed } from '../../lib/labs/network-bed.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'podman', 'nftables')

test('ports and names work again after skepd has started with damaged state files', { skip }, async (t) => {
  const bed = await NetworkBed.create()
  t.after(() => bed.stop())
  await bed.manager.ok('network create -d overlay app')
  await bed.manager.ok(
    'service create -q -d --name web --mode global --hostname {{.Node.Hostname}} --network app -p 8080:80 whoami',
  )
  const hosts = bed.hosts.all
  for (const host of hosts) await bed.balances(host, 8080)

  for (const names of [['dns', 'ports', 'trials', 'kept-ports'], ['gateway'], ['endpoints']]) {
    for (const host of hosts.slice(1)) {
      const skepd = bed.skepd(host)
      await skepd.kill()
      for (const name of names) {
        const path = join(skepd.dataRoot, 'network', `${name}.json`)
        assert.ok(existsSync(path) || name === 'kept-ports', path)
        writeFileSync(path, existsSync(path) ? readFileSync(path, 'utf8').slice(0, -5) : '[[')
      }
      await skepd.restart()
    }
    for (const host of hosts) {
      await bed.balances(host, 8080)
      await eventually(`the names on ${host.name} without ${names.join()}`, async () => {
        const found = await bed.whoIs(await bed.taskOf('web', host), host, ['tasks.web'])
        return found['tasks.web'] === 'node-1 node-2 node-3'
      })
    }
  }
})
