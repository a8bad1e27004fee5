import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  normalizeListing,
  parseNftObjects,
  listObjectDifferences,
  buildReplaceScript,
  buildUpdateScript,
} from '../../../../src/worker/dataplane/apply/nftables.js'
import { nftChain, nftMap } from '../../../../src/worker/dataplane/plan/nft.js'

const base = nftChain('sk_pre', ['type nat hook prerouting priority -100;', 'ip daddr vmap @sk_vips'])
const vips = (...elements: readonly string[]) => nftMap('sk_vips', 'ipv4_addr : verdict', elements)

test('a change of one service replaces only its chain', () => {
  const before = parseNftObjects(
    `${vips('10.0.2.2 : goto sk_svc-a')}${nftChain('sk_svc-a', ['dnat ip to 10.0.2.11'])}${base}`,
  )
  const after = parseNftObjects(
    `${vips('10.0.2.2 : goto sk_svc-a')}${nftChain('sk_svc-a', ['dnat ip to 10.0.2.12'])}${base}`,
  )
  assert.equal(
    buildUpdateScript(before, after),
    `flush chain inet skep sk_svc-a
table inet skep {
chain sk_svc-a {
dnat ip to 10.0.2.12
}
}
`,
  )
  assert.equal(buildUpdateScript(after, after), '')
})

test('a removed service is deleted from the map before its chain is deleted', () => {
  const before = parseNftObjects(`${vips('10.0.2.2 : goto sk_svc-a')}${nftChain('sk_svc-a', [])}${base}`)
  const script = buildUpdateScript(before, parseNftObjects(`${vips()}${base}`))
  assert.match(
    script ?? '',
    /delete element inet skep sk_vips \{ 10.0.2.2 \}\n[^]*delete chain inet skep sk_svc-a\n$/,
  )
})

test('a new service and a rule at the end of a chain delete nothing', () => {
  const [a, b] = ['10.0.2.2 : goto sk_svc-a', '10.0.2.3 : goto sk_svc-b']
  const before = parseNftObjects(`${vips(a)}${nftChain('sk_svc-a', ['accept'])}`)
  const after = parseNftObjects(
    `${vips(b, a)}${nftChain('sk_svc-a', ['accept', 'drop'])}${nftChain('sk_svc-b', [])}`,
  )
  assert.equal(
    buildUpdateScript(before, after),
    `table inet skep {
chain sk_svc-b {
}
}
add element inet skep sk_vips { ${b} }
add rule inet skep sk_svc-a drop
`,
  )
})

test('an element whose value changes is deleted, then added', () => {
  const [before, after] = [
    parseNftObjects(vips('10.0.2.2 : accept')),
    parseNftObjects(vips('10.0.2.2 : drop')),
  ]
  assert.equal(
    buildUpdateScript(before, after),
    'delete element inet skep sk_vips { 10.0.2.2 }\nadd element inet skep sk_vips { 10.0.2.2 : drop }\n',
  )
})

test('listings of two namespaces may differ in the order of elements and in default timeouts', () => {
  const listing = (elements: string, policy: string) =>
    normalizeListing(
      parseNftObjects(
        `set sk_a {\nelements = { ${elements} }\n}\nct timeout sk_b {\npolicy = { ${policy} }\n}\n`,
      ),
    )
  const expected = listing('1, 2,\n3', 'established : 5s')
  assert.deepEqual(listObjectDifferences(listing('3, 1,\n2', 'established : 5s, close : 1s'), expected), [])
  assert.deepEqual(listObjectDifferences(listing('3, 1', 'established : 5s'), expected), [
    'missing nftables set sk_a: 2',
  ])
})

test('a change that is impossible in place replaces the whole table', () => {
  const before = parseNftObjects(base)
  const after = parseNftObjects(base.replace('-100', '-105'))
  assert.equal(buildUpdateScript(before, after), undefined)
  assert.match(buildReplaceScript(after), /^table inet skep\ndelete table inet skep\ntable inet skep \{\n/)
})

test('a difference names the individual rule', () => {
  const listing = (rule: string) =>
    parseNftObjects(`table inet skep {\n\tchain sk_svc-a {\n\t\t${rule}\n\t}\n}\n`)
  assert.deepEqual(listObjectDifferences(listing('accept'), listing('drop')), [
    'missing nftables chain sk_svc-a: drop',
    'foreign nftables chain sk_svc-a: accept',
  ])
  assert.deepEqual(listObjectDifferences(new Map(), listing('drop')), ['missing nftables table inet skep'])
  assert.deepEqual(listObjectDifferences(listing('drop'), listing('drop')), [])
})

test('removed objects are emptied first, and chains are deleted before the objects that they may use', () => {
  const before = parseNftObjects(`${vips()}ct timeout sk_t {\n}\n${nftChain('sk_a', [])}set sk_s {\n}\n`)
  assert.deepEqual(buildUpdateScript(before, new Map())?.trimEnd().split('\n'), [
    'flush map inet skep sk_vips',
    'flush chain inet skep sk_a',
    'flush set inet skep sk_s',
    'delete chain inet skep sk_a',
    'delete map inet skep sk_vips',
    'delete ct timeout inet skep sk_t',
    'delete set inet skep sk_s',
  ])
})

test('a timeout object cannot change in place, even beside a chain that can', () => {
  const objects = (value: number) =>
    parseNftObjects(
      `ct timeout sk_t {\npolicy = { close : ${value} }\n}\n${nftChain('sk_a', [`mark ${value}`])}`,
    )
  assert.equal(buildUpdateScript(objects(1), objects(2)), undefined)
  const matching = (type: string) => parseNftObjects(nftChain('sk_a', [`fib daddr type ${type} accept`]))
  assert.match(buildUpdateScript(matching('local'), matching('unicast')) ?? '', /^flush chain/)
})

test('a difference names a missing chain, a foreign chain, and rules in another order', () => {
  const actual = parseNftObjects(nftChain('sk_a', ['drop', 'accept']) + nftChain('sk_other', []))
  const desired = parseNftObjects(nftChain('sk_a', ['accept', 'drop']) + nftChain('sk_b', []))
  assert.deepEqual(listObjectDifferences(actual, desired), [
    'changed nftables chain sk_a: another order',
    'missing nftables chain sk_b',
    'foreign nftables chain sk_other',
  ])
})
