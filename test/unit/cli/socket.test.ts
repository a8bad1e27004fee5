import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkDockerd } from '../../../src/systemd/units.js'

const check = (flags: string, listen = '/run/docker.sock (Stream)') =>
  checkDockerd(['dockerd', ...flags.split(' ')], listen)

test('a dockerd that gets its socket from systemd can be moved', () => {
  for (const flags of [
    '-H fd:// --containerd=/run/c.sock',
    '-H=fd://',
    '-Hfd://',
    '--host fd://',
    '--host=fd://',
  ])
    assert.deepEqual(check(flags), [])
  assert.deepEqual(check('-H fd://', '/var/run/docker.sock (Stream)'), [])
})

test('skep socket warns about other listeners of dockerd', () => {
  assert.match(check('-H fd:// -H tcp://:2376').join(), /tcp:\/\/:2376.*bypass Skep/)
})

test('a dockerd that would keep the socket, or lose another one, is refused', () => {
  assert.throws(() => checkDockerd([], ''), /docker.service is not running/)
  for (const flags of ['--debug', '-H fd:// -H unix://', '-H fd:// -H unix:///run/docker.sock'])
    assert.throws(() => check(flags), /opens \/var\/run\/docker.sock itself/)
  for (const listen of ['', '/run/docker.sock (Stream)\n[::]:2375 (Stream)'])
    assert.throws(() => check('-H fd://', listen), /must listen only/)
})
