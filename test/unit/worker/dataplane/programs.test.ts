import assert from 'node:assert/strict'
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  rmSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { execFileSync } from 'node:child_process'
import { HostCommandRunner, CommandError } from '../../../../src/worker/dataplane/apply/command-runner.js'

test('a killed program causes no delay, even if its children keep running', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-programs-'))
  const ended = join(directory, 'ended')
  const script = '(sleep 20; : >"$1") & kill -KILL $$'
  await assert.rejects(new HostCommandRunner().run('sh', ['-c', script, 'sh', ended]), {
    message: /killed by SIGKILL$/,
  })
  assert.ok(!existsSync(ended))
  rmSync(directory, { recursive: true })
})

test('programs run concurrently, with large inputs and outputs', async () => {
  const runner = new HostCommandRunner()
  const inputs = Array.from({ length: 12 }, (_, index) => `ä${index}`.repeat(index * 50_000))
  const outputs = await Promise.all(inputs.map((input) => runner.run('cat', [], input)))
  assert.ok(outputs.every((output, index) => output === inputs[index]))
})

test('an error has the exit code and stderr, or reports that the program is missing', async () => {
  const runner = new HostCommandRunner()
  const unread = 'x'.repeat(1_000_000)
  await assert.rejects(runner.run('sh', ['-c', 'echo no >&2; exit 3'], unread), {
    exitCode: 3,
    stderr: 'no\n',
  })
  for (const name of ['skep-missing', '/skep/missing'])
    await assert.rejects(runner.run(name, []), { isMissing: true })
})

test('a program does not inherit the ignored SIGPIPE of Node.js', async () => {
  await assert.rejects(new HostCommandRunner().run('sh', ['-c', 'kill -PIPE $$']), /killed by SIGPIPE$/)
})

test('only a program that cannot start is missing', async () => {
  await assert.rejects(new HostCommandRunner().run('sh', ['-c', 'echo not found >&2; exit 1']), {
    isMissing: false,
  })
  await assert.rejects(new HostCommandRunner().run('/dev/null', []), { message: /EACCES$/, isMissing: false })
  assert.equal(new CommandError('sh', 'exit code 1', 1, '\n').message, 'sh: exit code 1')
})

test('a program gets the C locale and the system directories in its PATH', async () => {
  const output = await new HostCommandRunner().run('/bin/sh', ['-c', 'echo "$LC_ALL $PATH"'])
  assert.ok(output.startsWith(`C ${process.env['PATH']}:/usr/local/sbin:`), output)
})

test('a directory or a plain file in PATH does not hide a program', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-programs-'))
  const { PATH } = process.env
  t.after(() => {
    process.env['PATH'] = PATH
    rmSync(directory, { recursive: true })
  })
  mkdirSync(join(directory, 'true'))
  writeFileSync(join(directory, 'false'), '')
  process.env['PATH'] = `${directory}:${PATH}`
  await new HostCommandRunner().run('true', [])
  await assert.rejects(new HostCommandRunner().run('false', []), { exitCode: 1 })
})

test('at most eight programs run at once', async () => {
  const children = () => readFileSync(`/proc/self/task/${process.pid}/children`, 'utf8').split(' ').length
  const runner = new HostCommandRunner()
  const others = children()
  for (let round = 0; round < 2; round++) {
    // A program that has exited stays a child until the next turn of the event loop.
    const runs = Array.from({ length: 20 }, () => runner.run('true', []))
    assert.equal(children() - others, 8)
    await Promise.all(runs)
  }
  assert.equal(children(), others)
})

test('a program leaves no descriptor open, however it ends', async () => {
  const runner = new HostCommandRunner()
  await runner.run('true', [])
  const before = readdirSync('/proc/self/fd').length
  await Promise.allSettled([
    runner.run('cat', [], 'text'),
    runner.run('false', [], 'x'.repeat(1_000_000)),
    runner.run('sh', ['-c', 'kill $$']),
    runner.run('/dev/null', []),
  ])
  assert.ok(readdirSync('/proc/self/fd').length <= before)
})

test('running out of file descriptors fails only the call that starts the program', async () => {
  execFileSync('prlimit', ['--pid', String(process.pid), '--nofile=100:'])
  const files: number[] = []
  try {
    for (;;) files.push(openSync('/dev/null', 'r'))
  } catch {
    await assert.rejects(
      new HostCommandRunner().run('true', []),
      (error) => error instanceof CommandError && /EMFILE/.test(error.message),
    )
  } finally {
    for (const file of files) closeSync(file)
  }
  assert.equal(await new HostCommandRunner().run('echo', ['again']), 'again\n')
})
