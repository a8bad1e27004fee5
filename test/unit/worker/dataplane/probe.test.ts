import assert from 'node:assert/strict'
import { test } from 'node:test'
import { foreignFirewalls, probeHost } from '../../../../src/worker/dataplane/apply/probe.js'
import { ProgramError, type Programs } from '../../../../src/worker/dataplane/apply/programs.js'
import { needs } from '../../../lib/needs.js'

/** Returns fake programs whose output a callback computes from the program's name and input. */
const host = (output: (program: string, input: string) => string): Programs => ({
  run: async (program, _args, input = '') => output(program, input),
})

const everything = 'vxlan bridge veth nftables ipv6 nftables6 timeouts broadcast rules wireguard'.replaceAll(
  ' ',
  '\n',
)
const skip = needs('netns')

/** Returns an empty cache of probe results, as on a host that has just booted. */
function bootFile() {
  let content: Awaited<ReturnType<Parameters<typeof probeHost>[1]['read']>>
  return {
    read: () => Promise.resolve(content),
    write: (passed: typeof content) => {
      content = passed
      return Promise.resolve()
    },
  }
}

test('missing programs are named with their packages', { skip }, async () => {
  const programs = host((program) => (program === 'sh' ? 'nft\nconntrack\n' : ''))
  assert.deepEqual(await probeHost(programs, bootFile()), {
    problem: 'nft, conntrack not found: install nftables, conntrack',
  })
})

test('a kernel without VXLAN is reported with its own error text', { skip }, async () => {
  const programs = host((program) =>
    program === 'unshare' ? everything.replace('vxlan', '-vxlan Error: Unknown device type.') : '',
  )
  assert.deepEqual(await probeHost(programs, bootFile()), {
    problem: 'the kernel of this host lacks VXLAN devices: Error: Unknown device type.',
  })
})

test('a container without privileges cannot create namespaces', { skip }, async () => {
  const programs = host((program) => {
    if (program !== 'unshare') return ''
    throw new ProgramError('unshare', 'exit code 1', 1, 'unshare failed: Operation not permitted')
  })
  assert.deepEqual(await probeHost(programs, bootFile()), {
    problem: 'skepd cannot make network namespaces: unshare: unshare failed: Operation not permitted',
  })
})

test('only failed checks are repeated before the next boot', { skip }, async () => {
  const file = bootFile()
  const tried: string[] = []
  const programs = (output: string) =>
    host((program, input) => {
      if (program !== 'unshare') return ''
      tried.push(...[...input.matchAll(/then echo (\w+);/g)].map(([, name = '']) => name))
      return output
    })
  await probeHost(programs(everything.replace('vxlan', '-vxlan no')), file)
  tried.length = 0
  assert.ok('facts' in (await probeHost(programs('vxlan'), file)))
  assert.deepEqual(tried, ['vxlan'])
  assert.ok('facts' in (await probeHost(programs(''), file)))
  assert.deepEqual(tried, ['vxlan'])
})

test('a firewall that drops forwarded packets is reported, unless it is iptables or accepts Skep’s packets', async () => {
  const chain = (table: string, name: string) => ({
    chain: { family: 'inet', table, name, hook: 'forward', policy: 'drop' },
  })
  const chains = [chain('filter', 'FORWARD'), chain('wall', 'fwd'), chain('open', 'fwd')]
  const programs: Programs = {
    run: (_, args) =>
      Promise.resolve(
        args.includes('chains')
          ? JSON.stringify({ nftables: chains })
          : args.join().includes('open')
            ? 'iifname "skmesh" accept'
            : '',
      ),
  }
  assert.deepEqual(await foreignFirewalls(programs), ['inet wall fwd'])
})
