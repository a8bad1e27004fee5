import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeRequest } from '../../../src/routes/access/describe-request.js'

test('the audit log says what a request does to an engine, and has no other parameters than names', () => {
  const cases = {
    [`POST /v1.41/containers/${'8e6b'.repeat(16)}/attach?stdin=1`]: 'attach to container 8e6b8e6b8e6b',
    'GET /containers/db/attach/ws': 'attach to container db',
    'POST /containers/create?name=db': 'create container db',
    'POST /containers/db/stop?t=5': 'stop container db',
    'PUT /containers/db/archive?path=/': 'copy files into container db',
    'POST /images/create?fromImage=nginx': 'pull or import image nginx',
    'POST /images/example.org/a/b/push': 'push image example.org/a/b',
    'POST /build?t=shop&buildargs=secret': 'build image shop',
    'POST /volumes/prune': 'prune volumes',
    'DELETE /volumes/data': 'remove volume data',
    'POST /unknown?token=secret': 'POST /unknown',
  }
  for (const [line, action] of Object.entries(cases)) {
    const [method, url] = line.split(' ')
    assert.deepEqual(describeRequest({ method, url }), { action })
  }
})
