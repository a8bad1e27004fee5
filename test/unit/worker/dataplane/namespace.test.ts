import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Namespace } from '../../../../src/worker/dataplane/apply/namespace.js'
import { ProgramError, type Programs } from '../../../../src/worker/dataplane/apply/programs.js'
import { nftChain } from '../../../../src/worker/dataplane/plan/nft.js'
import type { DesiredNamespace, DesiredRoute } from '../../../../src/worker/dataplane/plan/desired.js'
import { silentLog } from '../../../../src/env/log.js'

/** A fake kernel with one device. It accepts every command, unless a test makes one fail once. */
class FakePrograms implements Programs {
  readonly calls: string[] = []
  failing = ''

  async run(program: string, args: readonly string[], input = ''): Promise<string> {
    const call = [program, ...args].join(' ')
    this.calls.push(input === '' ? call : `${call}\n${input}`)
    if (this.failing !== '' && input.includes(this.failing)) {
      this.failing = ''
      throw new ProgramError(call, 'exit code 1', 1, 'RTNETLINK answers: No such process')
    }
    return input.startsWith('addr show') ? '[{"ifname":"skg1"}]\n[]\n[]\n[]\n' : ''
  }

  take(): readonly string[] {
    return this.calls.splice(0)
  }
}

const route = (last: number): DesiredRoute => ({
  destination: `242.0.0.${last}/32`,
  family: 4,
  device: 'skg1',
})

const desired = (routes: readonly DesiredRoute[], target: number): DesiredNamespace => ({
  name: undefined,
  links: [],
  sysctls: {},
  addresses: [],
  routes,
  neighbours: [],
  forwarding: [],
  rules: [],
  nftables: nftChain('sk_svc-web', [`dnat ip to 10.0.2.${target}`]),
})

const setUp = async () => {
  const programs = new FakePrograms()
  const namespace = new Namespace(undefined, programs, silentLog)
  await namespace.apply(desired([route(2)], 11))
  programs.take()
  return { programs, namespace }
}

test('a change of one rule loads that rule and reads nothing else', async () => {
  const { programs, namespace } = await setUp()
  await namespace.apply(desired([route(2)], 12))
  assert.deepEqual(programs.take(), [
    'nft -f -\nflush chain inet skep sk_svc-web\ntable inet skep {\nchain sk_svc-web {\ndnat ip to 10.0.2.12\n}\n}\n',
  ])
  await namespace.apply(desired([route(2)], 12))
  assert.deepEqual(programs.take(), [])
})

test('a new route is added before the rules that use it, and an old one is deleted after them', async () => {
  const { programs, namespace } = await setUp()
  await namespace.apply(desired([route(3)], 12))
  const order = programs
    .take()
    .flatMap((call) =>
      [/route replace 242\.0\.0\.3/, /dnat/, /route del 242\.0\.0\.2/].findIndex((it) => it.test(call)),
    )
    .filter((index) => index !== -1)
  assert.deepEqual(order, [0, 1, 2])
})

test('after a failed command, the kernel is read and the change is retried', async () => {
  const { programs, namespace } = await setUp()
  programs.failing = 'route del'
  await namespace.apply(desired([route(3)], 11))
  const calls = programs.take()
  assert.ok(calls.some((call) => call.includes('addr show')))
  assert.equal(calls.filter((call) => call.includes('route replace 242.0.0.3/32')).length, 2)
})

test('an entry for a missing device is skipped', async () => {
  const { programs, namespace } = await setUp()
  programs.failing = 'skg2'
  await namespace.apply(desired([route(2), { ...route(4), device: 'skg2' }], 11))
  assert.ok(namespace.lacks('skg2'))
  programs.take()
  await namespace.apply(desired([route(2), { ...route(4), device: 'skg2' }], 12))
  assert.ok(programs.take().every((call) => !call.includes('skg2')))
})

test('conntrack entries are deleted only for addresses that rules pointed to', async () => {
  const { programs, namespace } = await setUp()
  const forgotten = () => programs.take().flatMap((call) => /^conntrack .* (\S+)$/.exec(call)?.[1] ?? [])
  await namespace.apply({
    ...desired([route(2), route(3), route(4)], 11),
    targets: ['242.0.0.3', '242.0.0.4'],
  })
  await namespace.apply(desired([route(2), route(3), route(4)], 11))
  assert.deepEqual(forgotten(), [])
  await namespace.apply(desired([route(4)], 11))
  assert.deepEqual(forgotten(), ['242.0.0.3'])
  // The next container reuses the address before the plan that follows the deletion is applied.
  namespace.dropDevice('skg1', ['242.0.0.4'])
  await namespace.apply(desired([{ ...route(4), device: 'skg2' }], 11))
  assert.deepEqual(forgotten(), ['242.0.0.4'])
})

test('the entries of a deleted device need no commands', async () => {
  const { programs, namespace } = await setUp()
  namespace.dropDevice('skg1', ['242.0.0.2'])
  await namespace.apply(desired([], 11))
  assert.deepEqual(programs.take(), [])
})

test('an unchanged group gets its entries when its device appears', async () => {
  const { programs, namespace } = await setUp()
  const plan = { ...desired([], 11), groups: [{ routes: [{ ...route(4), device: 'skg2' }] }] }
  await namespace.repair(plan)
  programs.take()
  namespace.expect('skg2')
  await namespace.apply(plan)
  assert.match(programs.take().join(), /route replace 242\.0\.0\.4/)
})

test('a peer that bridge refuses does not affect the others', async () => {
  const added = new Set<string>()
  const programs: Programs = {
    run(program, args, input = '') {
      if (program !== 'bridge' || !input.includes('replace'))
        return new FakePrograms().run(program, args, input)
      if (input.includes('10.77.0.3'))
        return Promise.reject(new ProgramError('bridge', '', 1, 'Invalid argument'))
      for (const [address] of input.matchAll(/10\.77\.0\.\d/g)) added.add(address)
      return Promise.resolve('')
    },
  }
  const namespace = new Namespace(undefined, programs, silentLog)
  await namespace.apply(desired([], 11))
  const forwarding = [2, 3, 4].map((last) => ({
    device: 'skg1',
    mac: `02:53:00:00:00:0${last}`,
    destination: `10.77.0.${last}`,
  }))
  await namespace.apply({ ...desired([], 11), forwarding })
  assert.deepEqual([...added], ['10.77.0.2', '10.77.0.4'])
  assert.deepEqual(namespace.refused, ['cannot add the way to another node: bridge: Invalid argument'])
  await namespace.repair(desired([], 11))
  assert.deepEqual(namespace.refused, [])
})
