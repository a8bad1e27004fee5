import { Command } from 'commander'
import type { DaemonClient } from '../../client/daemon-client.js'
import { readTimeoutMs } from '../../deploy/tasks.js'
import { parseDurationMs } from '../../model/text/duration.js'
import type { RotationStep } from '../../model/cluster/key-rotation.js'
import { keyRotationId } from '../../model/operations/operations.js'
import { call } from '../../routes/call.js'
import type { KeyList } from '../../routes/schema/keys.js'
import { confirm } from '../ask.js'
import { defaultTimeout } from '../deploy/apply.js'
import { awaitDaemon, startDeadline } from '../deploy/timeout.js'
import { formatOption, hostOption, printAs } from '../flags.js'
import { ensureKeyFile, readKeyFile } from '../key-file.js'
import { progressLine, watchOperation } from '../operations/watch.js'
import { timeText } from '../times.js'
import { listKeyOwners, listText, planText, listRefusals, formatResult } from './text.js'
import { connect } from '../target.js'

const listCommand = new Command('ls')
  .alias('list')
  .summary('List the keys that the managers hold')
  .description('Lists the keys and credentials of this swarm, and who can replace each. It prints no secret.')
  .addOption(hostOption())
  .addOption(formatOption('A table, or the response of /skep/v1/keys'))
  .action(async ({ format }) => {
    const list = await call(connect(), 'GET /skep/v1/keys')
    printAs(format, list, listText(list))
  })

const rotateCommand = new Command('rotate')
  .summary('Replace all keys that Skep can replace')
  .description(
    `Replaces all keys that Skep has made, waits until the old ones no longer work, and names what you must replace
yourself. If a manager was stolen, remove its node first. If the command is interrupted or times out, run it
again. Exits with 1 unless it has finished, or if a certificate authority has refused a request.`,
  )
  .option(
    '--backup-key-file <FILE>',
    'File with the new key of the backups. If it does not exist, it is created',
  )
  .option('--restart', 'Begin again, even if a rotation has not finished', false)
  .option('--timeout <DURATION>', 'How long to wait', defaultTimeout)
  .option('-y, --yes', 'Do not ask', false)
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the final response of /skep/v1/keys'))
  .action(async (options) => {
    const list = await rotate(connect(), options)
    printAs(options.format, list, formatResult(list))
    if (list.rotation?.nextStep !== undefined || listRefusals(list).length > 0) process.exitCode = 1
  })

export const keysCommand = new Command('keys')
  .summary('List and replace the keys that the managers hold')
  .description('Lists and replaces the keys that the managers hold, for example after a host was stolen.')
  .helpCommand(false)
  .addCommand(listCommand)
  .addCommand(rotateCommand)

interface RotateOptions {
  readonly backupKeyFile?: string | undefined
  readonly restart: boolean
  readonly timeout: string
  readonly yes: boolean
  readonly format: 'text' | 'json'
}

/**
 * Starts a rotation or continues the unfinished one. The leader takes most steps, and waits for this function to take
 * those that show or need a key.
 * @returns the last state, which still has a `nextStep` if the command has timed out.
 */
async function rotate(client: DaemonClient, options: RotateOptions): Promise<KeyList> {
  const timeoutMs = parseDurationMs(options.timeout)
  await awaitDaemon(client, timeoutMs)
  const isText = options.format === 'text'
  const show = progressLine()
  const first = await call(client, 'GET /skep/v1/keys')
  const running = options.restart || first.rotation?.nextStep === undefined ? undefined : first.rotation
  const needsBackupKey = listKeyOwners(first, 'backup key') !== undefined && running?.nextStep !== 'finish'
  if (needsBackupKey && options.backupKeyFile === undefined)
    throw new Error('the backups need a new key: name a file for it with --backup-key-file')

  if (running !== undefined)
    console.error(
      `Continuing the rotation of ${timeText(running.startedAt)}. If keys were stolen since, use --restart.`,
    )
  else if (!options.yes) await confirm(`${planText(first)}\n\nReplace the keys?`)
  const keyFile = needsBackupKey ? options.backupKeyFile : undefined
  if (keyFile !== undefined) await ensureKeyFile(keyFile)
  const backupKey = keyFile === undefined ? undefined : readKeyFile(keyFile)
  const send = (step: RotationStep) =>
    call(client, 'POST /skep/v1/keys/rotate', { json: { step, backupKey } })
  if (running === undefined) await send('root')

  const timeout = startDeadline(timeoutMs)
  const soon = () => ({ signal: AbortSignal.timeout(readTimeoutMs) })
  const readKeys = () => timeout.ask(() => call(client, 'GET /skep/v1/keys', soon()))
  const needsUser = async () => {
    const operation = await watchOperation(
      client,
      keyRotationId,
      show,
      ({ step }) => step === 'waiting' || timeout.isOver,
    )
    return operation?.step === 'waiting'
  }
  while (await needsUser()) {
    const { nextStep } = (await readKeys()).rotation ?? {}
    if (nextStep === undefined) break
    await timeout.ask(() => send(nextStep))
    // Print the new unlock key at once, because a manager that restarts from now on needs it.
    if (nextStep === 'swarm' && isText) {
      const { UnlockKey } = await timeout.ask(() => call(client, 'GET /swarm/unlockkey', soon()))
      console.log(`The new unlock key is ${UnlockKey}`)
    }
  }
  return readKeys()
}
