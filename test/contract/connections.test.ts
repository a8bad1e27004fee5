import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { afterEach, beforeEach, suite, test } from 'node:test'
import {
  forgetConnections,
  forgetPendingConnections,
  isOneOf,
} from '../../src/worker/dataplane/apply/connections.js'
import { hostKernel as kernel } from '../../src/worker/dataplane/apply/host-kernel.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'

const skip = needs('nftables')
if (skip === false) enterOwnNetwork(import.meta.url)

// `conntrack` cannot open the socket that Node.js gives it as its input.
const ip = (line: string, input = '') =>
  execFileSync('sh', ['-c', `cat | ip ${line}`], { input, encoding: 'utf8', stdio: 'pipe' })
/** The program `conntrack` is the oracle. */
const conntrack = (line: string, input?: string) => ip(`netns exec n conntrack ${line}`, input)
const all = () => kernel.connections('n', () => true)

/** The options for a connection from the client `9` to a virtual IP, which leads to a container. */
const ends = (prefix: string, container: number, port: number) =>
  `-s ${prefix}9 -d ${prefix}10${container} --sport ${port} --dport 80 ` +
  `-r ${prefix}${container} -q ${prefix}9 --reply-port-src 8080 --reply-port-dst ${port}`

suite("the kernel's connections", { skip }, () => {
  beforeEach(() => void ip('netns add n'))
  afterEach(() => void ip('netns del n'))

  for (const prefix of ['10.0.0.', 'fd00::'])
    test(`only the open ones to removed containers in ${prefix}0 are deleted`, async () => {
      const kinds = ['udp', 'SYN_SENT', 'ESTABLISHED', 'FIN_WAIT', 'CLOSE', 'TIME_WAIT']
      const containers = [1, 2, 3, 4]
      for (const container of containers)
        for (const [at, kind] of kinds.entries()) {
          const protocol = kind === 'udp' ? kind : `tcp --state ${kind}`
          conntrack(`-I -t 100 -p ${protocol} ${ends(prefix, container, 5000 + at)}`)
        }
      await forgetConnections(kernel, 'n', isOneOf([`${prefix}1`, `${prefix}2`]))
      await forgetPendingConnections(kernel, 'n', isOneOf([`${prefix}3`]))

      const listed = conntrack('-L')
      const left = containers.map((container) =>
        kinds.filter((_, at) =>
          listed.includes(`src=${prefix}${container} dst=${prefix}9 sport=8080 dport=${5000 + at}`),
        ),
      )
      assert.deepEqual(left, [['TIME_WAIT'], ['TIME_WAIT'], kinds.slice(2), kinds])
    })

  test('have their ends, state, mark and zone, and are deleted only in that zone', async () => {
    const entry = '-I -t 100 -p tcp --state ESTABLISHED'
    conntrack(`${entry} ${ends('10.0.0.', 1, 5000)} --orig-zone 7 --mark 258`)
    conntrack(`${entry} ${ends('10.0.0.', 1, 5000).replace('8080', '8081')}`)
    const found = await kernel.connections('n', ({ hasZone }) => hasZone)
    const client = { address: '10.0.0.9', port: 5000 }
    const original = { from: client, to: { address: '10.0.0.101', port: 80 } }
    const reply = { from: { address: '10.0.0.1', port: 8080 }, to: client }
    assert.deepEqual(found, [
      {
        protocol: 'tcp',
        state: 'ESTABLISHED',
        original,
        reply,
        mark: 258,
        hasZone: true,
        payload: found[0]?.payload,
      },
    ])
    await kernel.deleteConnections('n', found)
    assert.deepEqual(conntrack('-L').match(/sport=808./g), ['sport=8081'])
  })

  test('may change their state or end between the listing and the deletion', async () => {
    const entry = `-p tcp ${ends('10.0.0.', 1, 5000)}`
    conntrack(`-I -t 100 ${entry} --state ESTABLISHED`)
    const found = await all()
    conntrack(`-U ${entry} --state FIN_WAIT`)
    await kernel.deleteConnections('n', [...found, ...found])
    assert.equal(conntrack('-L'), '')
  })

  test('are all found and deleted in a busy namespace, which holds up no other', async (t) => {
    const lines = Array.from({ length: 5000 }, (_, at) => `-I -t 100 -p udp ${ends('10.0.0.', 1, at + 1)}\n`)
    conntrack('--load-file -', lines.join(''))
    ip('netns add quiet')
    t.after(() => void ip('netns del quiet'))
    ip(`netns exec quiet conntrack -I -t 100 -p udp ${ends('10.0.0.', 1, 1)}`)
    const listings = [all(), kernel.connections('quiet', () => true)]
    assert.equal((await Promise.race(listings)).length, 1)
    await Promise.all(listings)
    assert.equal((await forgetConnections(kernel, 'n', isOneOf(['10.0.0.1']))).length, lines.length)
    assert.deepEqual([conntrack('-L'), await all()], ['', []])
  })

  test('cannot be listed in a missing namespace', async () => {
    await assert.rejects(
      kernel.connections('missing', () => true),
      /cannot list connections/,
    )
  })
})
