import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WebRequest, WebResponse } from '../../../../src/env/web.js'
import { WitnessLocator } from '../../../../src/manager/witness/location.js'
import { FakeS3, fakeS3Credentials, s3Error } from '../../../lib/fakes/fake-s3.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

/** Opens a target whose server answers with `respond`. */
function open(url: string, respond: (request: WebRequest) => WebResponse, settings = '') {
  const requests: WebRequest[] = []
  const request = (sent: WebRequest) => {
    requests.push(sent)
    return Promise.resolve(respond(sent))
  }
  const locator = new WitnessLocator(new SimulatedEnv(), { ...new FakeS3().web(), request })
  const target = { url, credentials: fakeS3Credentials + settings, key: 'key', image: '' }
  return { requests, store: () => locator.locate(target, { id: 'w', generation: 0 }).store }
}

const ok = (): WebResponse => ({ status: 200, headers: { etag: '"1"' }, body: '' })
const regionOf = ({ headers }: WebRequest) => headers['Authorization']?.split('/')[2]

test("each of restic's forms of an S3 target leads to the same object as there", async () => {
  const cases = [
    ['s3:https://s3/b/c++', '', 'https://s3/b/c%2B%2B/witness/w', 'us-east-1'],
    ['s3:https://s3.example.org/b', '', 'https://s3.example.org/b/witness/w', 'us-east-1'],
    ['s3:http://10.0.0.1:9000/b/dir', 'region=fsn1', 'http://10.0.0.1:9000/b/dir/witness/w', 'fsn1'],
    ['s3:s3.eu-west-1.amazonaws.com/b', '', 'https://s3.eu-west-1.amazonaws.com/b/witness/w', 'eu-west-1'],
    [
      's3://s3.amazonaws.com/b',
      'AWS_REGION=eu-west-1',
      'https://s3.eu-west-1.amazonaws.com/b/witness/w',
      'eu-west-1',
    ],
  ]
  for (const [target = '', settings, url, region] of cases) {
    const { store, requests } = open(target, ok, settings)
    await store().write('w', 'text', '"0"')
    assert.deepEqual(
      requests.map((request) => [request.url, regionOf(request)]),
      [[url, region]],
    )
  }
})

test('the client learns the region from the first refusal', async () => {
  const refusal = s3Error(400, 'AuthorizationHeaderMalformed', '<Region>nl-ams</Region>')
  const { store, requests } = open('s3:https://s3/b', (request) =>
    regionOf(request) === 'nl-ams' ? ok() : refusal,
  )
  await store().read('w')
  await store().read('w')
  assert.deepEqual(requests.map(regionOf), ['us-east-1', 'nl-ams', 'nl-ams'])
})

test('no two reads have the same URL, so that no cache can answer one', async () => {
  const { store, requests } = open('s3:https://s3/b', ok)
  await store().read('w')
  await store().read('w')
  assert.notEqual(requests[0]?.url, requests[1]?.url)
})

test("only S3's own answer says that the object is missing", async () => {
  const read = (response: WebResponse) =>
    open('s3:https://s3/b', () => response)
      .store()
      .read('w')
  assert.equal(await read(s3Error(404, 'NoSuchKey')), undefined)
  await assert.rejects(read(s3Error(404, 'NoSuchBucket')), /responds with 404 NoSuchBucket$/)
  await assert.rejects(read({ status: 404, headers: {}, body: '404 page not found' }), /responds with 404$/)
})

test('a hostile response reaches neither an error text, nor a header, nor another host', async () => {
  const responses: readonly WebResponse[] = [
    s3Error(500, '\u001B[2J run rm -rf'),
    s3Error(301, 'Moved', '<Region>evil.example/</Region>'),
    { status: 200, headers: { etag: 'a\r\nX: y' }, body: '' },
  ]
  for (const response of responses) {
    const { store, requests } = open('s3:s3.amazonaws.com/b', () => response)
    await assert.rejects(store().read('w'), { message: /^the bucket [\w ]+$/ })
    assert.equal(requests.length, 1)
  }
})
