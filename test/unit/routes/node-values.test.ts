import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TSchema } from 'typebox'
import { epoch } from '../../../src/model/cluster/data-format.js'
import type { Node, Task, TableName, Tables } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { parseTime } from '../../../src/model/text/time.js'
import { decode } from '../../../src/routes/decode/decode.js'
import { parseJson } from '../../../src/routes/decode/json-syntax.js'
import { NodeSchema, TaskSchema } from '../../../src/routes/schema/objects.js'
import { LogEncoder } from '../../../src/routes/services/log-encoder.js'
import {
  decodeAgentMessage,
  decodeLogFrame,
  encodeLogFrame,
  type AgentMessage,
} from '../../../src/wire/index.js'
import { aNode, aTask } from '../../lib/fakes/builders.js'
import { testApp } from './fake-backend.js'

const numbers = [
  1e300,
  -1e300,
  2 ** 64,
  2 ** 63,
  2 ** 53,
  -(2 ** 53),
  -1,
  0.5,
  2 ** 32,
  2 ** 32 - 1,
  8.64e15,
  253_402_300_800_000,
  253_402_300_799_999,
]
const texts = [
  '',
  '!',
  'AAA',
  'AA==',
  'a\u001b[2Jb',
  'line\nline',
  '\u202egnp',
  '\ud800',
  '\0',
  'ü'.repeat(5000),
]
const hostile: readonly unknown[] = [...numbers, ...texts, null, [], {}, true, [1e300], { targetport: 1e300 }]

const hello = {
  type: 'hello',
  protocol: epoch,
  description: {
    Hostname: 'h',
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: {
      NanoCPUs: 1e9,
      MemoryBytes: 1e9,
      GenericResources: [
        { DiscreteResourceSpec: { Kind: 'SSD', Value: 3 } },
        { NamedResourceSpec: { Kind: 'GPU', Value: 'one' } },
      ],
    },
    Engine: { EngineVersion: '28', Labels: { a: 'b' }, Plugins: [{ Type: 'Log', Name: 'local' }] },
    TLSInfo: { TrustRoot: 'pem', CertIssuerSubject: 'AA==', CertIssuerPublicKey: 'AA==' },
    CSIInfo: [{ PluginName: 'p', NodeID: 'n', MaxVolumesPerNode: 1 }],
  },
}

const report = {
  type: 'status',
  report: 1,
  updates: [
    {
      taskId: 't',
      status: {
        state: TaskState.Running,
        timestampMs: 0,
        message: 'm',
        err: 'e',
        container: { containerId: 'c', pid: 1, exitCode: 0 },
        ports: [{ Name: 'n', Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }],
      },
    },
  ],
}

/** Yields copies of `value`, each with one part replaced by `by` or with an unknown field added. */
function* variants(value: unknown, by: unknown): Generator {
  yield by
  if (typeof value !== 'object' || value === null) return
  if (!Array.isArray(value)) yield { ...value, targetport: by, nanocpus: by }
  for (const [name, part] of Object.entries(value)) {
    for (const variant of variants(part, by))
      yield Array.isArray(value) ? value.with(Number(name), variant) : { ...value, [name]: variant }
  }
}

/** Returns the hostile variants of a message that a manager accepts. */
function taken(message: unknown): readonly AgentMessage[] {
  return hostile
    .flatMap((by) => [...variants(message, by)])
    .flatMap((variant) => {
      try {
        return decodeAgentMessage(JSON.stringify(variant)) ?? []
      } catch (error) {
        assert.match(String(error), /malformed/)
        return []
      }
    })
}

test('no value from a node makes an API response unparsable', async (t) => {
  const nodes: Node[] = []
  const tasks: Task[] = []
  for (const message of [...taken(hello), ...taken(report)]) {
    if (message.type === 'hello')
      nodes.push(aNode({ id: `n${nodes.length}`, description: message.description }))
    if (message.type !== 'status') continue
    for (const { status } of message.updates) tasks.push(aTask({ id: `t${tasks.length}`, status }))
  }
  assert.ok(nodes.length > 100 && tasks.length > 100, `${nodes.length} nodes, ${tasks.length} tasks`)

  const { app, store } = testApp()
  t.after(() => app.close())
  const rows = (table: TableName, objects: readonly Tables[TableName][]) =>
    objects.map((object) => ({ table, object }))
  store.restore(1, [...rows('nodes', nodes), ...rows('tasks', tasks)])
  const read = async (path: string, schema: TSchema) => {
    const { statusCode, body } = await app.inject(path)
    assert.equal(statusCode, 200, body)
    const list = parseJson(body).value
    assert.ok(Array.isArray(list))
    // Decode the response as a Go client would, so that invalid values throw.
    return list.map((each) => decode(schema, each))
  }
  const shownNodes = (await read('/nodes', NodeSchema)) as { Description?: { Hostname?: string } }[]
  assert.equal(shownNodes.length, nodes.length)
  for (const { Description } of shownNodes) assert.doesNotMatch(Description?.Hostname ?? '', /[\p{C}\n]/u)
  const shownTasks = (await read('/tasks', TaskSchema)) as { Status: { Timestamp: string } }[]
  assert.equal(shownTasks.length, tasks.length)
  for (const { Status } of shownTasks)
    assert.notEqual(parseTime(Status.Timestamp), undefined, Status.Timestamp)
})

test('no value from a node makes a log unreadable', () => {
  const attrs = Object.fromEntries(texts.map((text) => [text, text]))
  const source = { nodeId: '\ud800', serviceId: 's', taskId: 't', stream: 'stdout', attrs } as const
  const sent = [-(2n ** 63n), 0n, 2n ** 63n - 1n].map((timestampNs) => ({
    source,
    timestampNs,
    data: Buffer.from('x\n'),
  }))
  const { messages } = decodeLogFrame(encodeLogFrame({ messages: sent }))
  const encoder = new LogEncoder({ timestamps: true, details: true, framed: false })
  assert.equal(encoder.encode(messages).toString().split('\n').length, 4)
})
