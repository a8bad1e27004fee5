// A kernel without SCTP skips this file. `e2e/engine/arm64` runs it on Debian's kernel.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dualStackGateway } from '../lib/network/gateway.js'
import { needs } from '../lib/needs.js'
import { service } from '../lib/fakes/network-tables.js'
import { address4, MeshBed } from './mesh-bed.js'

// Perl code, because Node.js has no SCTP (protocol 132). The server runs in the background and sends each client its
// address.
const open = 'use Socket; socket(S, AF_INET, SOCK_STREAM, 132) or die $!;'
const server = `${open} bind(S, pack_sockaddr_in(80, INADDR_ANY)) and listen(S, 5) or die $!;
  exit if fork; close STDOUT; close STDERR;
  while ($peer = accept(C, S)) { syswrite C, inet_ntoa((unpack_sockaddr_in $peer)[1]); close C }`
const client = `${open} alarm 30; connect(S, pack_sockaddr_in(8080, inet_aton shift)) or die $!; sysread S, $_, 99; print`

test('every node serves a published SCTP port', { skip: needs('nftables', 'sctp') }, async (t) => {
  const bed = await MeshBed.create([dualStackGateway, dualStackGateway])
  t.after(() => bed.stop())
  const ports = [{ Protocol: 'sctp', TargetPort: 80, PublishedPort: 8080 }]
  bed.services.set('web', service('web', [], { ports }))
  await bed.startTask('task', 1)
  bed.run(1, 'ip netns exec task perl', server)
  await bed.apply()
  for (const host of bed.hosts) {
    assert.equal(bed.run(bed.outside, `perl - ${address4(host)}`, client), address4(bed.outside))
  }
})
