import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import fc from 'fast-check'
import type { DatabaseOrder } from '../../../../src/features/standby/calls.js'
import {
  formatOrder,
  parseObservation,
  withSupervisor,
} from '../../../../src/features/standby/worker/container.js'
import { supervisorScript } from '../../../../src/features/standby/worker/supervisor.js'
import { check, joined, seeded, textOf } from '../../../lib/properties.js'

const token = 'a'.repeat(32)
const image = { Entrypoint: ['docker-entrypoint.sh'], Cmd: ['postgres'] }

test('the supervisor is valid shell', () => {
  assert.equal(spawnSync('sh', ['-n'], { input: supervisorScript, encoding: 'utf8' }).stderr, '')
})

test("a primary proves its standby also if kill accepts an empty argument, as BusyBox's does", (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'skep-supervisor-'))
  t.after(() => rmSync(dir, { recursive: true }))
  const pass = `kill() { [ -z "$2" ]; }; read_pid_file() { :; }; prove_sync() { echo proving; }
    publish proven 0; publish server '1 f t 0/0 t t'
    child=1 phase=primary login=known sync=starting epoch=2 prover=''
    be_primary; wait`
  const { stdout, stderr } = spawnSync('sh', ['-c', supervisorScript, 'supervisor', 'eval', pass], {
    encoding: 'utf8',
    env: { ...process.env, SKEP_STANDBY_DIR: dir },
  })
  assert.equal(stdout + stderr, 'proving\n')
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
