import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { replyTo } from '../../lib/api/replies.js'
import { skep } from '../../lib/clients/skep-cli.js'

const facts = `user=root isInGroup=true sudo=needless hostname=one init=systemd format=deb architecture=amd64 release=1.0.0 engine=inactive socket=on
  state=active nodeId=n1 isManager=true sshAddress= routeAddress= hasManagerIp= firewall= hasWireGuard=`

/** Stands in for the host. `e2e/hosts/add-upgrade` upgrades real ones. */
const ssh = (directory: string) => `#!/bin/sh
case "$*" in
  *user=* | *hostname=*) printf '%s\\n' ${facts.replace('\n', '')} ;;
  *apt-get*) cat >${directory}/installed ;;
  *busy*) ;;
  *) test -e ${directory}/installed && echo "$*" >${directory}/command && echo 'the output of the new skep' ;;
esac`

test("after an upgrade, a manager's new skep updates the images", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-upgrade-'))
  t.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'ssh'), ssh(directory), { mode: 0o755 })
  writeFileSync(join(directory, 'skep_2.0.0_amd64.deb'), '')
  const node = {
    ID: 'n1',
    Spec: { Role: 'manager' },
    Description: { Hostname: 'one' },
    Status: { State: 'ready', Addr: '192.0.2.1' },
    ManagerStatus: { Leader: true, Reachability: 'reachable' },
  }
  const manager = createServer(({ url = '' }, response) => {
    const release = existsSync(join(directory, 'installed')) ? '2.0.0' : '1.0.0'
    const replies: Readonly<Record<string, unknown>> = {
      '/nodes': replyTo('GET /nodes', [node]),
      '/skep/v1/status': replyTo('GET /skep/v1/status', {
        versions: { builds: [{ release, hostnames: ['one'] }] },
      }),
      '/swarm/unlockkey': { UnlockKey: '' },
    }
    response.end(JSON.stringify(replies[url]))
  })
  await once(manager.listen(join(directory, 'api.sock')), 'listening')
  t.after(() => manager.close())
  const { code, stdout, stderr } = await skep(
    { skepd: { host: `unix://${directory}/api.sock` } },
    ['host', 'upgrade', '--yes', '--package', directory],
    { PATH: `${directory}:${process.env['PATH']}` },
  )
  assert.equal(code, 0, stderr)
  assert.match(readFileSync(join(directory, 'command'), 'utf8'), /skep host upgrade --images --yes/)
  assert.match(stdout, /the output of the new skep\n$/)
})
