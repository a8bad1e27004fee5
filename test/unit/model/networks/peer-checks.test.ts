import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hostAddress, isPublicKey, peerAddress } from '../../../../src/model/networks/peer-checks.js'
import { newKeyPair } from '../../../../src/worker/dataplane/encryption/wireguard.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

test('addresses are normalized', () => {
  for (const text of ['10.0.0.1', '::ffff:10.0.0.1', '0::FFFF:a00:1'])
    assert.equal(peerAddress(text), '10.0.0.1')
  for (const text of ['FD00::1', 'fd00:0:0::0001', 'fd00::0.0.0.1'])
    assert.equal(peerAddress(text), 'fd00::1')
})

test('no node has an unspecified, multicast, link-local or reserved address', () => {
  const bad =
    '0.0.0.0 :: 224.0.0.1 ff02::1 ::ffff:224.0.0.1 255.255.255.255 243.0.0.2 fd73:6b65:7000::1 fe80::1 fd00::1%eth0 ::10.0.0.1 010.0.0.1'
  for (const text of bad.split(' ')) assert.equal(hostAddress(text), undefined, text)
  for (const text of ['127.0.0.2', '::1', '::ffff:127.0.0.1']) {
    assert.notEqual(hostAddress(text), undefined)
    assert.equal(peerAddress(text), undefined)
  }
})

test('real keys pass, but non-canonical encodings and points of low order do not', () => {
  const env = new SimulatedEnv()
  for (let made = 0; made < 100; made++) assert.ok(isPublicKey(newKeyPair(env).publicKey))
  assert.equal(isPublicKey(`${'B'.repeat(43)}=`), false)
  for (const hex of [
    '00'.repeat(32),
    `01${'00'.repeat(31)}`,
    `ec${'ff'.repeat(30)}7f`,
    `ef${'ff'.repeat(30)}7f`,
    `09${'00'.repeat(30)}80`,
    'e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800',
    '5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157',
  ])
    assert.equal(isPublicKey(Buffer.from(hex, 'hex').toString('base64')), false, hex)
})
