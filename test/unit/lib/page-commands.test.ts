import assert from 'node:assert/strict'
import { test } from 'node:test'
import { commandsIn, showsOutput } from '../../lib/clients/page-commands.js'

test('the commands of a page are found with their lines and output', () => {
  const page =
    'Text\n```console\n$ one \\\n  two\nout\n\nput\n$ three\n```\n```json\n{}\n```\n```sh\na\nb\n```\n'
  assert.deepEqual(commandsIn('p.md', page), [
    { page: 'p.md', line: 3, text: 'one \\\n  two', output: 'out\n\nput\n' },
    { page: 'p.md', line: 8, text: 'three', output: '' },
    { page: 'p.md', line: 14, text: 'a\nb', output: undefined },
  ])
})

test('a mismatch after many skipped lines is found at once', () => {
  assert.ok(!showsOutput('...\nend\n', 'a line that the page leaves out\n'.repeat(20)))
})

test('a short ID may have no digit, and a final ellipsis may match zero lines', () => {
  assert.ok(showsOutput('t8sk0v3c9k0q   web\n...\n', 'abcdefghijkl   web\n'))
  assert.ok(!showsOutput('web\n...\n', 'website\n'))
})

test('output may differ only in IDs, times, sizes, addresses and spaces', () => {
  const page = 'ID   NAME\nt8sk0v3c9k0q   web   Running 5 seconds ago\n...\nin 2 s (why …)\n'
  const ran = (text: string) => showsOutput(page, text)
  assert.ok(
    ran(
      'ID  NAME\nw3y2mmbugtib  web  Running about a minute ago\n'.replace('about a', 'About a') +
        'x\ny\nin 9.1 s (why not)\n',
    ),
  )
  assert.ok(!ran('ID  NAME\nw3y2mmbugtib  web  Failed 5 seconds ago\nin 9.1 s (why not)\n'))
  assert.ok(!ran('ID  NAME\nw3y2mmbugtib  web  Running 5 seconds ago\nin 9.1 s (why not)\nmore\n'))
})
