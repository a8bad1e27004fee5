import assert from 'node:assert/strict'
import { beforeEach, mock, test } from 'node:test'
import { probeHost } from '../../../../src/worker/dataplane/apply/probe.js'
import { CommandError, type CommandRunner } from '../../../../src/worker/dataplane/apply/command-runner.js'
import { buildSampleRules } from '../../../../src/worker/dataplane/plan/sample-rules.js'
import { fakeRoot } from './fake-root.js'
import { ScriptedPrograms } from './scripted-programs.js'

/** Returns fake programs whose output a callback computes from the program's name and input. */
const host = (output: (program: string, input: string) => string): CommandRunner => ({
  run: async (program, _args, input = '') => output(program, input),
})

const everything = 'vxlan bridge veth nftables ipv6 nftables6 timeouts broadcast rules wireguard'.replaceAll(
  ' ',
  '\n',
)

let uid = 0
mock.method(process as { getuid(): number }, 'getuid', () => uid)
beforeEach(() => void (uid = 0))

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

test('missing programs are named with their packages', async () => {
  const runner = host((program) => (program === 'sh' ? 'nft\nnsenter\n' : ''))
  assert.deepEqual(await probeHost(runner, bootFile()), {
    problem: 'nft, nsenter not found: install nftables, util-linux',
  })
})

test('a kernel without VXLAN is reported with its own error text', async () => {
  const runner = host((program) =>
    program === 'unshare' ? everything.replace('vxlan', '-vxlan Error: Unknown device type.') : '',
  )
  assert.deepEqual(await probeHost(runner, bootFile()), {
    problem: 'the kernel of this host lacks VXLAN devices: Error: Unknown device type.',
  })
})

test('a container without privileges cannot create namespaces', async () => {
  const runner = host((program) => {
    if (program !== 'unshare') return ''
    throw new CommandError('unshare', 'exit code 1', 1, 'unshare failed: Operation not permitted')
  })
  assert.deepEqual(await probeHost(runner, bootFile()), {
    problem: 'skepd cannot make network namespaces: unshare: unshare failed: Operation not permitted',
  })
})

test('a check that times out is an error, not a lasting lack of the host', async () => {
  const runner = host((program) => {
    if (program === 'unshare') throw new CommandError('unshare', 'killed', undefined, '')
    return ''
  })
  await assert.rejects(probeHost(runner, bootFile()), /unshare: killed/)
})

test('only failed checks are repeated before the next boot', async () => {
  const file = bootFile()
  const tried: string[] = []
  const runner = (output: string) =>
    host((program, input) => {
      if (program !== 'unshare') return ''
      tried.push(...[...input.matchAll(/then echo (\w+);/g)].map(([, name = '']) => name))
      return output
    })
  await probeHost(runner(everything.replace('vxlan', '-vxlan no')), file)
  tried.length = 0
  assert.ok('facts' in (await probeHost(runner('vxlan'), file)))
  assert.deepEqual(tried, ['vxlan'])
  assert.ok('facts' in (await probeHost(runner(''), file)))
  assert.deepEqual(tried, ['vxlan'])
})

test('a skepd that is not root has no data path', async () => {
  uid = 1000
  assert.deepEqual(await probeHost(new ScriptedPrograms(), bootFile()), {
    problem: 'skepd does not run as root, so it cannot set up the routing mesh or networks between nodes',
    cause: 'not-root',
  })
})

/** Probes a host on which the named checks fail. */
function probeWithout(failing: readonly string[], outputs: ScriptedPrograms['outputs'] = {}) {
  const lines = everything.split('\n').map((name) => (failing.includes(name) ? `-${name} no ${name}` : name))
  const runner = {
    unshare: lines.join('\n'),
    'nft --version': 'nft 1\n',
    ...outputs,
  }
  return probeHost(new ScriptedPrograms(runner), bootFile())
}

test('a missing feature that Skep needs is a problem', async () => {
  for (const [failing, problem] of [
    [['bridge'], 'the kernel of this host lacks bridges: no bridge'],
    [['veth'], 'the kernel of this host lacks veth pairs: no veth'],
    [['rules'], 'the kernel of this host lacks policy routing: no rules'],
    [['nftables6'], "nft 1 cannot load Skep's rules on this kernel: no nftables6"],
    [['ipv6', 'nftables'], "nft 1 cannot load Skep's rules on this kernel: no nftables"],
  ] as const)
    assert.deepEqual(await probeWithout(failing), { problem })
  assert.deepEqual(await probeWithout([], { unshare: '' }), {
    problem: 'the kernel of this host lacks VXLAN devices: no reason given',
  })
  await assert.rejects(probeWithout([], { unshare: new RangeError() }), RangeError)
})

test('a missing optional feature is a fact', async (t) => {
  const root = fakeRoot(t)
  const all = { ipv6: true, idleTimeouts: true, broadcast: true, wireguard: 'kernel' }
  const check = async (changed: object, ...args: Parameters<typeof probeWithout>) =>
    assert.deepEqual(await probeWithout(...args), { facts: { ...all, ...changed } })
  await check({}, [])
  await check({ ipv6: false }, ['ipv6', 'nftables6'])
  await check({ idleTimeouts: false }, ['timeouts'])
  await check({ broadcast: false }, ['broadcast'])
  await check({ wireguard: undefined }, ['wireguard'])
  root.write('/dev/net/tun')
  await check({ wireguard: 'userspace' }, ['wireguard'])
  await check({ wireguard: undefined }, ['wireguard'], { 'command -v wireguard-go': new Error('not found') })
})

test('all checks are repeated for another version of nft, or for other capabilities', async () => {
  const [file, runner] = [bootFile(), new ScriptedPrograms({ 'unshare --net sh': everything })]
  await probeHost(runner, file)
  const passed = (await file.read()) ?? assert.fail('nothing was saved')
  assert.match(passed.capabilities, /^CapEff:\t\w+$/)
  const [script] = runner.take(/^unshare/)
  for (const [changed, expected] of [
    [{}, []],
    [{ nft: 'older' }, [script]],
    [{ capabilities: 'fewer' }, [script]],
  ] as const) {
    await file.write({ ...passed, ...changed })
    await probeHost(runner, file)
    assert.deepEqual(runner.take(/^unshare/), expected)
  }
})

test('each check of nftables loads the rules of its own feature only', async () => {
  const runner = new ScriptedPrograms()
  await probeHost(runner, bootFile())
  const checks = runner
    .take(/^unshare/)
    .join()
    .split('\nif out=')
  const check = (name: string) => checks.find((text) => text.includes(`then echo ${name};`)) ?? ''
  for (const [name, ipv6, idleTimeouts] of [
    ['nftables', false, false],
    ['nftables6', true, false],
    ['timeouts', false, true],
  ] as const)
    for (const rules of buildSampleRules({ ipv6, idleTimeouts }))
      assert.ok(check(name).includes(`{\n${rules}}`), name)
  assert.match(check('broadcast'), /"ve0" dup to 10\.0\.0\.2/)
})
