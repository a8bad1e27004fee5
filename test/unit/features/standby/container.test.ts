import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import fc from 'fast-check'
import type { DatabaseOrder } from '../../../../src/features/standby/calls.js'
import { formatOrder, withSupervisor } from '../../../../src/features/standby/worker/container.js'
import { parseObservation } from '../../../../src/features/standby/worker/observation.js'
import { checkCapabilities } from '../../../../src/features/standby/worker/preflight.js'
import { supervisorScript } from '../../../../src/features/standby/worker/supervisor/script.js'
import { check, joined, seeded, textOf } from '../../../lib/properties.js'

const token = 'a'.repeat(32)
const image = { Entrypoint: ['docker-entrypoint.sh'], Cmd: ['postgres'] }

test('the supervisor is valid shell', () => {
  assert.equal(spawnSync('sh', ['-n'], { input: supervisorScript, encoding: 'utf8' }).stderr, '')
})

const runShell = (script: string, input = '') =>
  spawnSync('sh', ['-c', supervisorScript, 'supervisor', 'eval', script], { encoding: 'utf8', input })

test("no process runs under an empty ID, for which BusyBox's kill succeeds", () => {
  assert.deepEqual([runShell("is_running ''").status, runShell('is_running $$').status], [1, 0])
})

test("a former primary's heartbeats are no commits that need keeping", () => {
  const record = (kind: string, tx: number, text: string) =>
    `rmgr: ${kind} len (rec/tot):     55/    55, tx:        ${tx}, lsn: 0/03000060, prev 0/03000028, desc: ${text}\n`
  const beat = (tx: number) =>
    record('LogicalMessage', tx, 'MESSAGE transactional, prefix "skep"; payload (0 bytes): ')
  const insert = (tx: number) => record('Heap', tx, 'INSERT off 1 flags 0x00')
  const commit = (tx: number) => record('Transaction', tx, 'COMMIT 2027-01-10 01:29:18.598000 UTC')
  const judge = (...records: string[]) => runShell('find_commits nothing', records.join('')).stdout.trim()
  assert.equal(judge(), 'nothing')
  assert.equal(judge(beat(7), insert(8), commit(7)), 'no-commits')
  assert.equal(judge(beat(7), commit(7), commit(8)), 'commits')
  assert.equal(judge(beat(7), insert(7), commit(7)), 'commits')
  assert.equal(judge(insert(7), beat(7), commit(7)), 'commits')
})

test("root needs access to the server's files, and other users have it", () => {
  const check = (HostConfig: object, User = '') =>
    checkCapabilities({ Image: 'postgres', User, HostConfig }, image)
  assert.throws(() => check({ CapDrop: ['ALL'], CapAdd: ['CAP_CHOWN'] }), /without DAC_OVERRIDE, FOWNER: add/)
  assert.throws(() => check({ CapDrop: ['chown'] }, 'root:root'), /without CHOWN: add/)
  check({ CapDrop: ['ALL'] }, 'postgres')
  check({ CapDrop: ['NET_RAW'] })
})

test("the supervisor gets the command that the engine would have run, and finds the server's options", () => {
  const adapt = (body: object) => {
    const { Cmd, Env } = withSupervisor('task', { Image: 'postgres', ...body }, image)
    return [Cmd?.join(' '), ...(Env ?? []).filter((entry) => /^SKEP_(COMMAND|USER)/.test(entry))]
  }
  assert.deepEqual(adapt({ Cmd: null }), [
    'docker-entrypoint.sh postgres',
    'SKEP_COMMAND_WORDS=2',
    'SKEP_USER_CONFIG=',
  ])
  assert.deepEqual(adapt({ Cmd: ['-c', 'config_file=/etc/pg.conf'] }), [
    'docker-entrypoint.sh -c config_file=/etc/pg.conf',
    'SKEP_COMMAND_WORDS=1',
    'SKEP_USER_CONFIG=/etc/pg.conf',
  ])
  assert.equal(adapt({ Cmd: ['postgres', '-D', '/etc/pg'] })[2], 'SKEP_USER_CONFIG=/etc/pg/postgresql.conf')
  assert.deepEqual(adapt({ Entrypoint: ['tini', '--', 'postgres', '-N', '9'] }), [
    'tini -- postgres -N 9',
    'SKEP_COMMAND_WORDS=3',
    'SKEP_USER_CONFIG=',
  ])
})

test("a standby is excused from the image's health check too, and a disabled one stays so", () => {
  const adapt = (body: object) =>
    withSupervisor(
      'task',
      { Image: 'postgres', ...body },
      { ...image, Healthcheck: { Test: ['CMD', 'pg_isready'] } },
    )
  assert.match(adapt({}).Healthcheck?.Test?.join(' ') ?? '', /^CMD sh -c .*excused.* pg_isready$/)
  assert.deepEqual(adapt({ Healthcheck: { Test: ['NONE'] } }).Healthcheck, { Test: ['NONE'] })
})

test('a report repeats the order that the container has', () => {
  const upstream = { address: '10.0.1.4', port: 5432, password: token, major: 18 }
  const orders: readonly DatabaseOrder[] = [
    { epoch: 3, pairedAtMs: 5, role: 'promote', sync: 'off' },
    { epoch: 4, pairedAtMs: 5, role: 'standby', sync: 'on', upstream },
    { epoch: 4, pairedAtMs: 5, role: 'standby', sync: 'on', upstream: { ...upstream, settings: token } },
  ]
  for (const order of orders)
    assert.deepEqual(
      parseObservation(`${token}|${formatOrder(order)}|standby|waiting|||0||`)?.report.order,
      order,
    )
})

test("a promoted server does not count its last row as a standby's connection", () => {
  const streams = (row: string) =>
    parseObservation(`${token}||primary|primary||${row}|0||`)?.report.isStreaming
  assert.equal(streams('1.5 t t 0/1 t f'), false)
  assert.equal(streams('1.5 f t 0/1 t f'), true)
})

test(seeded('nothing that a container prints reaches a command or a config file'), () => {
  const hostile = textOf([token, '5432', '18', ' ', "'", '/', '$(id)', ';', '|', '/pgsql_tmp.skep/kept'])
  const lines = joined(
    `${token}||primary|primary|`,
    fc.oneof(hostile, joined('5432 ', hostile, ' 18')),
    '||0|',
    hostile,
    '|',
  )
  check(
    fc.property(lines, (line) => {
      const { login, keptPath = '' } = parseObservation(line)?.report ?? {}
      assert.match(`${login?.password}${keptPath}`, /^[\w./-]*$/)
    }),
  )
})
