import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Restic } from '../../../../src/worker/transfer/backups/restic.js'

const repository = { url: '/backups', path: 'stacks/shop', password: '', credentials: '', image: '' }

/** A restic that ends each command in the same way. The lines in this file are those of restic 0.18.1. */
function resticThat(exitCode: number, output: readonly string[], errors: readonly string[]): Restic {
  return new Restic(
    repository,
    (_command, { onOutput, onError }) => {
      for (const line of output) onOutput?.(line)
      for (const line of errors) onError?.(line)
      return Promise.resolve(exitCode)
    },
    new AbortController().signal,
  )
}

test('a copy may lack a file that was deleted meanwhile, but no other', async () => {
  const error = (item: string, reason: string) =>
    JSON.stringify({
      message_type: 'error',
      error: { message: `incomplete metadata for ${item}: xattr.list ${item}: ${reason}` },
      during: 'archival',
      item,
    })
  const end =
    '{"message_type":"exit_error","code":3,"message":"Warning: at least one source file could not be read"}'
  const save = (...errors: readonly string[]) =>
    resticThat(3, ['{"snapshot_id":"1","total_bytes_processed":2}'], [...errors, end, '']).save(
      ['/d'],
      [],
      false,
    )
  const gone = error('/d/gone', 'no such file or directory')
  assert.deepEqual(await save(gone), { id: '1', bytes: 2 })
  for (const item of ['/d/file', `/d/${gone}`])
    await assert.rejects(save(error(item, 'input/output error'), gone, gone, gone), /input\/output error/)
})

test('a draft that has disappeared does not count as published', async () => {
  await resticThat(0, ['saved new snapshot 5da7c80f', 'modified 1 snapshots'], []).publish('1')
  const restic = resticThat(0, ['no snapshots were modified'], ['Ignoring "1": failed to load snapshot 1'])
  await assert.rejects(restic.publish('1'), /no longer has the copy/)
})
