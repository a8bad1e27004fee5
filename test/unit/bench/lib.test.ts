import assert from 'node:assert/strict'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { formatHostRow, rowsOf } from '../../../bench/host/figures.js'
import { HttpConnection } from '../../../bench/lib/http-connection.js'
import { resultOf } from '../../../bench/lib/table.js'

/** Returns a connection whose server responds with the given pieces. */
function responding(...pieces: readonly string[]) {
  const requests: string[] = []
  const stream: Duplex = new Duplex({
    read: () => undefined,
    write: (data: Buffer, _encoding, done) => {
      requests.push(data.toString())
      for (const piece of pieces) stream.push(Buffer.from(piece))
      done()
    },
  })
  return { connection: new HttpConnection(stream), requests, stream }
}

const withLength = 'HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 7\r\n\r\n[1,2,3]'
const chunked =
  'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n[1,\r\n1\r\n2\r\n3\r\n,3]\r\n0\r\n\r\n'

for (const [name, response] of Object.entries({ 'with its length': withLength, 'in chunks': chunked })) {
  test(`a response ${name} is read completely wherever it is split, and leaves no bytes for the next one`, async () => {
    for (let at = 1; at < response.length; at++) {
      const { connection, requests } = responding(response.slice(0, at), response.slice(at))
      for (const keepBody of [true, false, true]) {
        const { status, bodyBytes, body } = await connection.call('GET / HTTP/1.1\r\n\r\n', keepBody)
        assert.deepEqual([status, bodyBytes, body.toString()], [200, 7, keepBody ? '[1,2,3]' : ''])
      }
      assert.equal(requests.length, 3)
    }
  })
}

test('the text of an error is kept, even if the caller did not ask for the body', async () => {
  const { connection } = responding('HTTP/1.1 409 Conflict\r\nContent-Length: 5\r\n\r\ntaken')
  const { status, body } = await connection.call('POST / HTTP/1.1\r\n\r\n', false)
  assert.deepEqual([status, body.toString()], [409, 'taken'])
})

test('a request fails if the connection closes or the response is not HTTP', async () => {
  const { connection, stream } = responding('HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nta')
  const call = connection.call('GET / HTTP/1.1\r\n\r\n', false)
  stream.destroy()
  await assert.rejects(call, /closed the connection/)
  assert.equal(connection.isOpen, false)
  await assert.rejects(
    responding('nonsense\r\n\r\n').connection.call('GET /\r\n\r\n', false),
    /without a length/,
  )
})

test('a greater ratio to the goal or to dockerd is always better', () => {
  const rate = { name: 'writes', unit: '/s', skepd: 300, dockerd: { old: 100, new: 200 } }
  assert.deepEqual(resultOf({ ...rate, goal: { timesDockerd: 4 } }), {
    name: 'writes',
    unit: '/s',
    skepd: 300,
    goal: 400,
    timesGoal: 0.75,
    dockerd: { old: { figure: 100, times: 3 }, new: { figure: 200, times: 1.5 } },
  })
  const memory = {
    name: 'memory',
    unit: 'MB',
    lessIsBetter: true,
    skepd: 250,
    dockerd: { old: 500 },
  } as const
  const { timesGoal, dockerd } = resultOf({ ...memory, goal: { figure: 200 } })
  assert.deepEqual([timesGoal, dockerd.old?.times], [0.8, 2])
})

test('a goal of zero is reached by 0, and missed by 1', () => {
  const elections = { name: 'elections', unit: '', lessIsBetter: true, goal: { figure: 0 } } as const
  assert.equal(resultOf({ ...elections, skepd: 0 }).timesGoal, 1)
  assert.equal(resultOf({ ...elections, skepd: 1 }).timesGoal, 0)
})

test('the suite host prints the median of the rounds with their range, and judges the median', () => {
  const rounds = (...figures: number[]) => figures.map((first) => ({ first }))
  const rows = rowsOf('28.5', { skep: rounds(500, 100, 300), swarm: rounds(600, 700, 400), run: rounds(200) })
  assert.deepEqual(
    rows.flatMap((row) => formatHostRow(row).split(/ {2,}/).slice(2)),
    ['300 (100 to 500)', '600 (400 to 700)', '200', '0.50', '1.50', '230', 'NO'],
  )
})
