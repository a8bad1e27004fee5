import assert from 'node:assert/strict'
import { test } from 'node:test'
import { validateServiceSpec } from '../../../../src/manager/control/services/validate-spec.js'
import type { Mount } from '../../../../src/model/spec/index.js'

const bind = (Source: string, ReadOnly = true): Mount => ({ Type: 'bind', Source, ReadOnly })
const volume = (device: string): Mount => ({
  Type: 'volume',
  VolumeOptions: { DriverConfig: { Options: { o: 'bind', device } } },
})

function check(mounts: readonly Mount[], Labels: Record<string, string> = { 'skep.api': 'discover' }): void {
  const Mounts = mounts.map((mount, at) => ({ ...mount, Target: `/${at}` }))
  validateServiceSpec({ Name: 'proxy', Labels, TaskTemplate: { ContainerSpec: { Image: 'a', Mounts } } })
}

test('skep.api has one value, and the error shows it', () => {
  for (const value of ['', 'full', 'Discover'])
    assert.throws(() => check([], { 'skep.api': value }), {
      code: 'InvalidArgument',
      message: /want discover$/,
    })
})

test('the usual mounts of a proxy are accepted', () => {
  const sockets = ['/var/run/docker.sock', '/run/docker.sock', '//run/./docker.sock'].map((path) =>
    bind(path),
  )
  check([
    ...sockets,
    bind('/srv/acme', false),
    bind('/srv/acme-2'),
    bind('/etc/a'),
    bind('/etc/a/b'),
    volume(':/'),
  ])
})

test('a mount that leads to the full API is refused, but only with the label', () => {
  const directories = [
    '/',
    '/run',
    '/var',
    '/var/run/',
    '//var/./run',
    '/var/lib',
    '/srv/../run',
    '/proc/1/root',
  ]
  const others = ['/var/lib/skep/socket-mounts', '/run/containerd/containerd.sock', '/run/podman']
  const cases = [
    ...[...directories, ...others].map((path) => [bind(path)]),
    [{ Source: '/run' }],
    [volume('/run')],
    [volume('run')],
    [bind('/srv', false), bind('/srv/conf')],
  ]
  for (const mounts of cases) {
    const refusal = { code: 'InvalidArgument', message: /^the mount of \/.* would let the task bypass/ }
    assert.throws(() => check(mounts), refusal, JSON.stringify(mounts))
    check(mounts, {})
  }
})

test("labels that give a task the host's files are refused", () => {
  for (const labels of [{ 'skep.privileged': 'true' }, { 'skep.pid': 'host' }])
    assert.throws(() => check([], { 'skep.api': 'discover', ...labels }), /the label skep.p\w+=\w+ would let/)
  check([], { 'skep.api': 'discover', 'skep.privileged': 'false' })
})
