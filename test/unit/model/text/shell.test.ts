import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Command } from 'commander'
import { foreignLineBreak, printable } from '../../../../src/model/text/printable.js'
import { argv, commandLine, quoteCommand } from '../../../../src/model/text/shell.js'
import { hostileNames, paste } from '../../../lib/clients/paste.js'

const commands = hostileNames.map((name) => argv('skep volume use', name, { '--from': name }))

test('a shell reads a command line as the same arguments', () => {
  const lines = commands.map(commandLine)
  assert.deepEqual(paste(lines), commands)
  assert.deepEqual(
    lines.map((line) => printable(line)),
    lines,
  )
  assert.deepEqual(paste([commandLine(['skep', `a${foreignLineBreak}b`])]), [['skep', 'a\nb']])
})

test('a shell that may lack the syntax for control characters runs nothing else', () => {
  const sizes = paste(commands.map(commandLine), '/bin/sh').map(({ length }) => length)
  assert.deepEqual(
    sizes,
    commands.map(({ length }) => length),
  )
})

test('a name that starts with a dash is no option', () => {
  const command = argv('skep forget', '--host=evil', {
    '--node': '--host',
    '--all': true,
    '--from': undefined,
  })
  assert.deepEqual(command, ['skep', 'forget', '--node=--host', '--all', '--', '--host=evil'])
  const skep = new Command().option('--host <HOST>')
  const forget = skep.command('forget <NAME>').option('--node <NODE>').option('--all')
  skep.parse(command.slice(1), { from: 'user' })
  assert.deepEqual([forget.args, forget.optsWithGlobals()], [['--host=evil'], { node: '--host', all: true }])
})

test('the marks around a command in a sentence never undo its quotes', () => {
  assert.equal(quoteCommand(argv('skep run', 'backup')), "'skep run backup'")
  assert.equal(quoteCommand(argv('skep run', 'a; reboot')), "“skep run 'a; reboot'”")
  assert.match(quoteCommand(argv('skep run', 'a” and “reboot')), /^“[^“”]+”$/)
})
