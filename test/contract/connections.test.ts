import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forgetConnections, forgetUnaccepted } from '../../src/worker/dataplane/apply/connections.js'
import { HostPrograms, type Programs } from '../../src/worker/dataplane/apply/programs.js'
import { Machine } from '../lib/hosts/machine.js'
import { needs } from '../lib/needs.js'
import { mountNetworkTools, networkTools } from '../lib/network/network-tools.js'

const kinds = ['udp', 'SYN_SENT', 'ESTABLISHED', 'FIN_WAIT', 'CLOSE', 'TIME_WAIT']
const firstPort = 5000

/** Adds a connection of each kind to a container, each from its own port. */
function connect(machine: Machine, prefix: string, container: number): void {
  for (const [at, kind] of kinds.entries()) {
    const protocol = kind === 'udp' ? kind : `tcp --state ${kind}`
    const port = firstPort + at
    machine.run(
      `conntrack -I -t 100 -p ${protocol} -s ${prefix}9 -d ${prefix}10${container} --sport ${port} --dport 80 ` +
        `-r ${prefix}${container} -q ${prefix}9 --reply-port-src 80 --reply-port-dst ${port} 2>&1`,
    )
  }
}

for (const suite of [undefined, 'sid']) {
  const skip = suite === undefined ? needs('nftables') : needs('nftables', 'current-tools')

  test(`the conntrack of ${suite ?? 'this machine'} deletes only open connections`, { skip }, async (t) => {
    const machine = await Machine.boot('host')
    t.after(() => machine.stop())
    if (suite !== undefined) await machine.exec('sh', '-euc', mountNetworkTools, 'sh', networkTools(suite))
    const host = new HostPrograms()
    const programs: Programs = { run: (program, args) => host.run(...machine.wrap(program, ...args)) }

    for (const [family, prefix] of [
      ['ipv4', '10.0.0.'],
      ['ipv6', 'fd00::'],
    ] as const) {
      const containers = [1, 2, 3, 4, 5]
      for (const container of containers) connect(machine, prefix, container)
      await forgetConnections(programs, undefined, [`${prefix}1`])
      await forgetConnections(programs, undefined, [`${prefix}2`, `${prefix}3`])
      await forgetUnaccepted(programs, undefined, [`${prefix}4`])

      const listed = await programs.run('conntrack', ['-L', '-f', family])
      const left = containers.map((container) =>
        kinds.filter((_, at) =>
          listed.includes(`src=${prefix}${container} dst=${prefix}9 sport=80 dport=${firstPort + at}`),
        ),
      )
      assert.deepEqual(left, [['TIME_WAIT'], ['TIME_WAIT'], ['TIME_WAIT'], kinds.slice(2), kinds])
    }
  })
}

test(
  'a connection that changes its state after the listing is deleted too',
  { skip: needs('nftables') },
  async (t) => {
    const machine = await Machine.boot('host')
    t.after(() => machine.stop())
    const host = new HostPrograms()
    const connection =
      '-p tcp -s 10.0.0.9 -d 10.0.0.101 --sport 5000 --dport 80 -r 10.0.0.1 -q 10.0.0.9 --reply-port-src 80 --reply-port-dst 5000'
    machine.run(`conntrack -I -t 100 ${connection} --state ESTABLISHED 2>&1`)
    const programs: Programs = {
      async run(program, args) {
        const output = await host.run(...machine.wrap(program, ...args))
        if (args.includes('-L') && output.includes('ESTABLISHED'))
          machine.run(`conntrack -U ${connection} --state FIN_WAIT 2>&1`)
        return output
      },
    }
    await forgetConnections(programs, undefined, ['10.0.0.1'])
    assert.equal(await host.run(...machine.wrap('conntrack', '-L')), '')
  },
)
