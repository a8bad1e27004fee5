import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { hasCode } from '../../../../src/model/errors.js'
import {
  dataPathAddress,
  parseHostPort,
  refreshAddresses,
  resolveAddresses,
} from '../../../../src/node/cluster-port/addresses.js'
import type { NetworkInterface } from '../../../../src/env/io.js'

const lo: NetworkInterface = { name: 'lo', addresses: ['127.0.0.1'], isLoopback: true, isDevice: false }
const eth0: NetworkInterface = {
  name: 'eth0',
  addresses: ['10.0.0.5', 'fe80::1'],
  isLoopback: false,
  isDevice: true,
}
const eth1: NetworkInterface = { name: 'eth1', addresses: ['10.1.0.5'], isLoopback: false, isDevice: true }
const bridge: NetworkInterface = {
  name: 'br0',
  addresses: ['172.17.0.1'],
  isLoopback: false,
  isDevice: false,
}

function resolved(
  desired: Partial<Parameters<typeof resolveAddresses>[0]>,
  interfaces: readonly NetworkInterface[],
) {
  return resolveAddresses(
    {
      listenAddr: '0.0.0.0:2377',
      advertiseAddr: '',
      dataPathAddr: '',
      defaultAdvertiseAddr: undefined,
      ...desired,
    },
    interfaces,
  )
}

function refused(
  text: string,
  desired: Partial<Parameters<typeof resolveAddresses>[0]>,
  interfaces = [lo, eth0],
) {
  assert.throws(
    () => resolved(desired, interfaces),
    (error) => hasCode(error, 'InvalidArgument') && error.message === text,
  )
}

describe('addresses of a node', () => {
  test('the only address of the only network card is advertised', () => {
    assert.deepEqual(resolved({}, [lo, eth0, bridge]), {
      listen: { host: '0.0.0.0', port: 2377 },
      advertise: { host: '10.0.0.5', port: 2377 },
      dataPath: '',
      local: '10.0.0.5',
    })
  })

  test('a single listen address is advertised', () => {
    const { advertise, local } = resolved({ listenAddr: '127.0.0.1:4500' }, [lo])
    assert.deepEqual(advertise, { host: '127.0.0.1', port: 4500 })
    assert.equal(local, '127.0.0.1')
  })

  test('an interface name resolves to its address', () => {
    assert.deepEqual(resolved({ advertiseAddr: 'eth1:99' }, [lo, eth0, eth1]).advertise, {
      host: '10.1.0.5',
      port: 99,
    })
    assert.equal(dataPathAddress('eth0', [lo, eth0, eth1]), '10.0.0.5')
    assert.equal(resolved({ dataPathAddr: 'eth0' }, [lo, eth0]).dataPath, 'eth0')
  })

  test("the daemon's default is used if the request has no advertise address", () => {
    assert.equal(resolved({ defaultAdvertiseAddr: 'eth1' }, [lo, eth0, eth1]).advertise.host, '10.1.0.5')
  })

  test("invalid addresses are refused with Docker's error texts", () => {
    refused('listen address must be an IP address or network interface (with optional port number)', {
      listenAddr: 'nowhere:1',
    })
    refused(
      'advertise address must be a non-zero IP address or network interface (with optional port number)',
      { advertiseAddr: '0.0.0.0' },
    )
    refused('data path address must be a non-zero IP address or network interface (without a port number)', {
      dataPathAddr: '10.0.0.5:1',
    })
    refused("could not find the system's IP address", {}, [lo])
    refused(
      'could not choose an IP address to advertise since this system has multiple addresses on different interfaces (10.0.0.5 on eth0 and 10.1.0.5 on eth1)',
      {},
      [lo, eth0, eth1],
    )
    refused(
      'interface eth2 has more than one IPv4 address (10.0.0.1 and 10.0.0.2)',
      { advertiseAddr: 'eth2' },
      [{ name: 'eth2', addresses: ['10.0.0.1', '10.0.0.2'], isLoopback: false, isDevice: true }],
    )
  })

  test('host and port are parsed', () => {
    assert.deepEqual(parseHostPort('[::1]:5', 1), { host: '::1', port: 5 })
    assert.deepEqual(parseHostPort('fe80::1', 7), { host: 'fe80::1', port: 7 })
    assert.deepEqual(parseHostPort('h', 7), { host: 'h', port: 7 })
    assert.equal(parseHostPort('h:99999', 7), undefined)
    assert.equal(parseHostPort('a:b:c', 7), undefined)
  })

  describe('addresses of a node that restarts', () => {
    const state = {
      listenAddr: '0.0.0.0:2377',
      advertiseAddr: '10.0.0.4:2377',
      dataPathAddr: '10.0.0.4',
      localAddr: '10.0.0.4',
    }
    const present = (
      advertiseFrom: string | undefined,
      more: Partial<typeof state> = {},
      flag?: string,
      interfaces = [lo, eth0],
    ) => {
      const from = advertiseFrom === undefined ? {} : { advertiseFrom }
      const { advertiseFrom: _from, ...rest } = refreshAddresses(
        { ...state, ...more, ...from },
        interfaces,
        flag,
      )
      return rest
    }
    const moved = {
      listenAddr: '0.0.0.0:2377',
      advertiseAddr: '10.0.0.5:2377',
      dataPathAddr: '10.0.0.5',
      localAddr: '10.0.0.5',
    }

    test('a detected address that the machine no longer has is detected again', () => {
      assert.deepEqual(present(''), moved)
      assert.deepEqual(present('eth0'), moved)
      assert.deepEqual(present('eth0:2377'), moved)
    })

    test('an address stays if the user chose it, or the machine still has it', () => {
      assert.deepEqual(present('10.0.0.4'), state)
      assert.deepEqual(present(undefined), state)
      const here = { ...state, advertiseAddr: '10.0.0.5:2377' }
      assert.deepEqual(present('', here, undefined, [lo, eth0, eth1]), here)
    })

    test('an address stays if no other one can be detected', () => {
      assert.deepEqual(present('', {}, undefined, [lo]), state)
      assert.deepEqual(present('eth7'), state)
      const unknown = { ...state, advertiseAddr: '0.0.0.0:2377' }
      assert.deepEqual(present('', unknown), unknown)
    })

    test("the daemon's flag takes precedence, and the listen address follows it", () => {
      assert.deepEqual(present('10.0.0.4', { listenAddr: '10.0.0.4:2377' }, 'eth1', [lo, eth0, eth1]), {
        listenAddr: '10.1.0.5:2377',
        advertiseAddr: '10.1.0.5:2377',
        dataPathAddr: '10.1.0.5',
        localAddr: '10.1.0.5',
      })
    })
  })
})

const card = (...addresses: string[]): NetworkInterface => ({ ...eth0, addresses })

test('detection prefers network cards to bridges, then IPv4 to IPv6, and skips link-local addresses', () => {
  const cases = [
    [[card('fd00::5', '10.0.0.5')], '10.0.0.5'],
    [[bridge, card('169.254.0.1', 'FEBF::1', 'fd00::fe80')], 'fd00::fe80'],
    [[lo, bridge, card('fe80::1')], '172.17.0.1'],
  ] as const
  for (const [interfaces, host] of cases)
    assert.equal(resolved({ listenAddr: '[::]:1' }, interfaces).advertise.host, host)
  assert.throws(
    () => resolved({}, [card('10.0.0.5', '10.0.0.6')]),
    /on interface eth0 \(10.0.0.5 and 10.0.0.6\)/,
  )
  assert.equal(dataPathAddress('eth0', [card('fe80::1', 'fd00::5')]), 'fd00::5')
  assert.equal(dataPathAddress('eth0', [card('fd00::5', '10.0.0.5')]), '10.0.0.5')
})

test('the local address is the listen address, else the advertised one if it is local, else the only one', () => {
  const two = [card('10.0.0.5', 'fd00::5'), eth1]
  assert.equal(resolved({ listenAddr: 'eth1', advertiseAddr: '10.0.0.5' }, two).local, '10.1.0.5')
  assert.equal(resolved({ advertiseAddr: '10.0.0.5' }, two).local, '10.0.0.5')
  assert.equal(resolved({ advertiseAddr: '198.51.100.7' }, [eth1]).local, '10.1.0.5')
  assert.throws(() => resolved({ advertiseAddr: '198.51.100.7' }, two), /must specify a listening address/)
})

test('an address without a host, or with a wrong port, is refused', () => {
  for (const text of [':1', '10.0.0.5:65536', '10.0.0.5:1x']) {
    assert.throws(() => resolved({ listenAddr: text }, [eth0]), /listen address must be/)
    assert.throws(() => resolved({ advertiseAddr: text }, [eth0]), /advertise address must be/)
  }
  assert.throws(() => dataPathAddress('::', [eth0]), /data path address must be/)
  assert.deepEqual(parseHostPort('h:65535', 1), { host: 'h', port: 65535 })
})

test('a restart keeps the saved state itself if there is no better address', () => {
  const state = { listenAddr: '0.0.0.0:1', advertiseAddr: '10.0.0.5:1', dataPathAddr: '', localAddr: '' }
  const cases = [
    [{ advertiseFrom: 'eth1' }, undefined],
    [{ advertiseAddr: 'a:b:c' }, 'eth1'],
    [{ listenAddr: 'a:b:c' }, 'eth1'],
    ...[':1', 'a:b:c', '0.0.0.0', 'eth7'].map((flag) => [{}, flag] as const),
  ] as const
  for (const [fields, flag] of cases) {
    const saved = { ...state, ...fields }
    assert.equal(refreshAddresses(saved, [eth0, eth1], flag), saved, JSON.stringify([fields, flag]))
  }
})
