import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EntryEvent } from '../../../../src/worker/dataplane/netlink/route-events.js'
import { maxOwnEntries } from '../../../../src/worker/dataplane/plan/container-setup.js'
import { parseSetup } from '../../../../src/worker/dataplane/watch/setup-listing.js'
import { dualStackNetwork as network } from '../../../lib/fakes/network-tables.js'
import { aDevice } from './scripted-kernel.js'

const given = ['10.0.2.11']
const endpoint = { id: 'e', networkId: network.id, sandbox: 's', device: 'sko1', mac: 'm', addresses: given }
const route = (destination: string, via?: string) =>
  ({ kind: 'route', device: 'eth0', destination, via }) as const
const address = (device: string, text: string) => ({ kind: 'address', device, address: text }) as const
const usual = [address('eth0', '10.0.2.11/24'), route('0.0.0.0/0', '10.0.2.1'), route('10.0.2.0/24')]

function parse(...added: readonly EntryEvent['entry'][]) {
  const entries = [...usual, ...added].map((entry): EntryEvent => ({
    kind: 'entry',
    entry,
    isDeleted: false,
  }))
  const listing = { links: [aDevice('eth0', 'm')], entries }
  return parseSetup({ listing, endpoint, network, given, before: undefined, now: 1 })
}

test('the usual routes, and an address on lo, are no setup', () => {
  assert.equal(parse(address('lo', '10.0.2.200/32')), undefined)
})

test('a container with too many routes loses its way out, instead of passing its router by', () => {
  const many = Array.from({ length: maxOwnEntries }, (_, at) =>
    route(`20.${at >> 8}.${at & 255}.0/24`, '10.0.2.12'),
  )
  assert.deepEqual(parse(...many), {
    addresses: new Map(),
    routes: [{ destination: '0.0.0.0/0', peer: '0.0.0.0' }],
    isTooLarge: true,
  })
})
