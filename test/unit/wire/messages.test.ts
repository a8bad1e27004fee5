import assert from 'node:assert/strict'
import { test } from 'node:test'
import { epoch } from '../../../src/model/cluster/data-format.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import {
  closeReason,
  decodeAgentMessage,
  decodeManagerMessage,
  encodeMessage,
  maxStatusTextLength,
  type AgentMessage,
  type ManagerMessage,
} from '../../../src/wire/index.js'

const status = { state: TaskState.Running, timestampMs: 5.5, message: 'started' }

test('each message is decoded as it was encoded', () => {
  const toManager: AgentMessage[] = [
    { type: 'hello', protocol: epoch, description: { Hostname: 'h', Resources: { NanoCPUs: 1e9 } } },
    { type: 'heartbeat' },
    { type: 'resync' },
    { type: 'leave' },
    {
      type: 'status',
      report: 3,
      updates: [
        { taskId: 't', status: { ...status, container: { containerId: 'c', pid: 1, exitCode: 0 } } },
        { taskId: 'u', status: { ...status, err: 'no', ports: [{ PublishedPort: 80 }] } },
      ],
    },
    { type: 'log-end', subscriptionId: 's', errors: [] },
  ]
  for (const message of toManager) assert.deepEqual(decodeAgentMessage(encodeMessage(message)), message)
  const toAgent: ManagerMessage[] = [
    { type: 'heartbeat', periodMs: 5000 },
    { type: 'status-ack', report: 3, refused: [{ taskId: 't', reason: 'no' }] },
    {
      type: 'assignments',
      kind: 'complete',
      appliesTo: 0,
      resultsIn: 1,
      changes: [
        { op: 'update', kind: 'secret', file: { id: 's', name: 'n', data: 'AA==' } },
        {
          op: 'update',
          kind: 'task',
          task: {
            id: 't',
            version: 4,
            spec: { ContainerSpec: { Image: 'i' } },
            slot: 1,
            serviceAnnotations: { name: 'web', labels: {} },
            status: { state: TaskState.Assigned, timestampMs: 0, message: '' },
            desiredState: TaskState.Running,
            networks: [],
          },
        },
        { op: 'remove', kind: 'config', id: 'c' },
      ],
    },
    {
      type: 'log-subscribe',
      subscriptionId: 's',
      serviceIds: ['a'],
      taskIds: [],
      options: { follow: true, stdout: true, stderr: false },
      starts: [
        { taskId: 't1', tail: 3 },
        { taskId: 't2', sinceNs: '1800000000123456789', skip: 2 },
      ],
      windowBytes: 1024,
    },
  ]
  for (const message of toAgent) assert.deepEqual(decodeManagerMessage(encodeMessage(message)), message)
})

test('nodes may have long labels, and tasks thousands of ports', () => {
  const description = { Engine: { Labels: { notes: 'x'.repeat(10_000) } } }
  const ports = Array.from({ length: 8000 }, (_, n) => ({ PublishedPort: 20_000 + n, PublishMode: 'host' }))
  const messages: AgentMessage[] = [
    { type: 'hello', protocol: epoch, description },
    { type: 'status', report: 1, updates: [{ taskId: 't', status: { ...status, ports } }] },
  ]
  for (const message of messages) assert.deepEqual(decodeAgentMessage(encodeMessage(message)), message)
})

test('unknown message types and fields are ignored', () => {
  assert.equal(decodeAgentMessage('{"type":"exec-output","data":1}'), undefined)
  assert.equal(decodeManagerMessage('{"type":"endpoints","tables":[]}'), undefined)
  assert.deepEqual(decodeAgentMessage('{"type":"heartbeat","load":3}'), { type: 'heartbeat' })
  assert.deepEqual(decodeManagerMessage('{"type":"heartbeat","periodMs":1,"load":3}'), {
    type: 'heartbeat',
    periodMs: 1,
    load: 3,
  })
})

test('malformed messages are refused, and the error quotes nothing', () => {
  const secret = 'c3VwZXJzZWNyZXQ='
  const bad: readonly string[] = [
    secret,
    '',
    'null',
    '[]',
    '"heartbeat"',
    '{"type":7}',
    `{"type":"hello","protocol":"${secret}","description":{}}`,
    '{"type":"hello","protocol":1}',
    '{"type":"hello","protocol":1,"description":{"Resources":{"NanoCPUs":"many"}}}',
    `{"type":"status","report":1,"updates":[{"taskId":"t","status":{"state":513,"timestampMs":0,"message":"${secret}"}}]}`,
    '{"type":"status","report":1,"updates":[{"taskId":"t"}]}',
    '{"type":"status","report":1,"updates":{}}',
  ]
  for (const text of bad) {
    assert.throws(
      () => decodeAgentMessage(text),
      (error: Error) => error.message.startsWith('malformed ') && !error.message.includes(secret),
      text,
    )
  }
  const long = { ...status, message: 'x'.repeat(maxStatusTextLength + 1) }
  const report = encodeMessage({ type: 'status', report: 1, updates: [{ taskId: 't', status: long }] })
  assert.throws(() => decodeAgentMessage(report), /malformed status message/)
})

test('nodes can announce only valid addresses and keys, because other nodes write them into packet filters', () => {
  const key = `${'A'.repeat(43)}=`
  const hello = (dataPath: object) =>
    JSON.stringify({ type: 'hello', protocol: epoch, description: {}, dataPath: { addr: '', ...dataPath } })
  for (const good of [{ addr: '192.0.2.7' }, { addr: 'fd00::7', ipv6: true, publicKey: key }])
    decodeAgentMessage(hello(good))
  const foreign = [
    'beef',
    '1.2.3.4.5',
    '1.2.3',
    '::1::',
    'fe80::1%eth0',
    '192.0.2.7 }; flush ruleset',
    '192.0.2.7\n',
    `${key}\nEndpoint = 192.0.2.7:1`,
  ]
  for (const text of foreign) {
    for (const dataPath of [{ addr: text }, { publicKey: text }])
      assert.throws(() => decodeAgentMessage(hello(dataPath)), /malformed hello/, JSON.stringify(dataPath))
  }
})

test('a close reason is truncated at a character boundary', () => {
  assert.equal(closeReason('short'), 'short')
  const cut = closeReason('ü'.repeat(100))
  assert.ok(Buffer.byteLength(cut) <= 123)
  assert.equal(cut, 'ü'.repeat(61))
})
