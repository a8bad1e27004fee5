import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as ip from '../../../../src/model/networks/ip.js'
import { findReservedSubnet } from '../../../../src/model/networks/reserved-ranges.js'

const subnet = (text: string) => ip.parseIpSubnet(text) ?? assert.fail(text)
const address = (text: string) => ip.parseIp(text) ?? assert.fail(text)

test('addresses of both families are parsed, and formatted in their short form', () => {
  for (const [text, short] of [
    ['10.0.1.2', '10.0.1.2'],
    ['255.255.255.255', '255.255.255.255'],
    ['::', '::'],
    ['::1', '::1'],
    ['FD00:0:0:0::0005', 'fd00::5'],
    ['2001:db8:0:1:0:0:0:6', '2001:db8:0:1::6'],
    ['1:0:2:3:4:5:6:7', '1:0:2:3:4:5:6:7'],
    ['1:0:0:2:0:0:3:4', '1::2:0:0:3:4'],
    ['fe80:1:2:3::', 'fe80:1:2:3::'],
    ['::ffff:10.0.1.2', '::ffff:a00:102'],
  ] as const)
    assert.equal(ip.formatIp(address(text)), short, text)
  for (const bad of ['', '1.2.3', '01.2.3.4', '256.1.1.1', ':::', 'fd00', 'fe80::1%eth0', ' ::1'])
    assert.equal(ip.parseIp(bad), undefined, bad)
})

test('subnets of both families: bits beyond the prefix are cleared', () => {
  for (const [text, formatted, last] of [
    ['10.1.2.3/24', '10.1.2.0/24', '10.1.2.255'],
    ['10.1.2.3/32', '10.1.2.3/32', '10.1.2.3'],
    ['fd00::1:0:0:0:1/64', 'fd00:0:0:1::/64', 'fd00::1:ffff:ffff:ffff:ffff'],
    ['::/0', '::/0', 'ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff'],
  ] as const) {
    const parsed = subnet(text)
    assert.equal(ip.formatIpSubnet(parsed), formatted)
    assert.equal(ip.getLastValue(parsed), address(last).value, text)
  }
  for (const bad of ['10.0.0.0', '10.0.0.0/33', '10.0.0.0/08', 'fd00::/129', 'fd00::/', '/8'])
    assert.equal(ip.parseIpSubnet(bad), undefined, bad)
})

test('addresses in a subnet, and overlapping subnets, are found', () => {
  assert.ok(ip.isInSubnet(subnet('fd00::/64'), address('fd00::5')))
  assert.ok(!ip.isInSubnet(subnet('0.0.0.0/0'), address('::1')))
  assert.ok(ip.doSubnetsOverlap(subnet('10.0.0.0/8'), subnet('10.5.0.0/16')))
  assert.ok(!ip.doSubnetsOverlap(subnet('::/0'), subnet('10.5.0.0/16')))
  assert.ok(ip.isSubnetWithin(subnet('fd00::/48'), subnet('fd00:0:0:9::/64')))
  assert.ok(!ip.isSubnetWithin(subnet('fd00:0:0:9::/64'), subnet('fd00::/48')))
})

test('user networks cannot overlap reserved ranges', () => {
  const reserved = (text: string) => {
    const found = findReservedSubnet(subnet(text))
    return found && ip.formatIpSubnet(found)
  }
  assert.equal(reserved('242.0.0.0/24'), '240.0.0.0/4')
  assert.equal(reserved('fd73:6b65::/32'), 'fd73:6b65:7000::/48')
  assert.equal(reserved('10.0.0.0/8'), undefined)
  assert.equal(reserved('fd73:6b65:7001::/48'), undefined)
})
