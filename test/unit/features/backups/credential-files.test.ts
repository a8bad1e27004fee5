import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toEnvironment } from '../../../../src/model/backups/backups.js'

const read = (credentials: string) => toEnvironment({ url: 's3:https://s3/backups', credentials })
const profile = '[default]\naws_access_key_id = id\naws_secret_access_key = secret\n'

test("a profile may tune AWS's own tools, but not choose another identity or CA", () => {
  const tuning = `endpoint_url = https://s3
cli_pager = less
request_checksum_calculation = when_required
s3 =
  signature_version = s3v4
  max_concurrent_requests = 100
  multipart_threshold = 50MB`
  assert.deepEqual(read(profile + tuning), ['AWS_ACCESS_KEY_ID=id', 'AWS_SECRET_ACCESS_KEY=secret'])
  assert.throws(
    () => read(`${profile}role_arn = a\nca_bundle = b`),
    /set role_arn, ca_bundle, .*: remove each/,
  )
})

test('the error for a file of B2 or rclone says how to write its login', () => {
  for (const text of [
    'B2_ACCOUNT_ID=a\nB2_ACCOUNT_KEY=b',
    '[s3]\ntype = s3\naccess_key_id = a\nsecret_access_key = b',
  ])
    assert.throws(() => read(text), /write the login as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY/)
})
