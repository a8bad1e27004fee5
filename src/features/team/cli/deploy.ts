// `skep deploy` with the flags that make a stack a copy of another one.
import { confirm } from '../../../cli/ask.js'
import { applyStack, exitCodes } from '../../../cli/deploy/apply.js'
import { buildFullDeployCommand, readDeployment } from '../../../cli/deploy/command.js'
import { deploy, type DeployOptions } from '../../../cli/deploy/deploy.js'
import { stepProgress } from '../../../cli/deploy/step-progress.js'
import { startDeadline } from '../../../cli/deploy/timeout.js'
import { env } from '../../../cli/env.js'
import { setFailure } from '../../../cli/outcome.js'
import { tolerating, type DaemonClient } from '../../../client/daemon-client.js'
import type { Project } from '../../../compose/project.js'
import { errorText } from '../../../model/errors.js'
import type { StackCopyTerms } from '../../../model/objects.js'
import { formatBytes } from '../../../model/text/units.js'
import { call } from '../../../routes/call.js'
import type { RouteResponse } from '../../../routes/schema/index.js'

interface CopyFlags {
  readonly from: string
  readonly at?: string
  readonly empty?: true
  readonly unsealed?: true
  readonly expires?: string
}

/** How often the progress of a restore is read. */
const pollSeconds = 1

export const deployCommand = buildFullDeployCommand()
  .option('--from <STACK>', "Deploy a sealed copy on this stack's backups, or refresh the copy's data")
  .option('--at <TIME|AGE>', 'With --from: take the last backups until then, such as 24h or 2027-01-07')
  .option('--empty', "With --from: start without data, and without that stack's variables")
  .option('--unsealed', 'With --from: allow a way out, ports, schedules, backups and open sites')
  .option('--expires <DURATION>', 'With --from: remove the copy this long after its last deployment')
  .action(async (names, { from, at, empty, unsealed, expires, ...values }) => {
    const flags = {
      ...(at !== undefined && { at }),
      ...(empty && { empty }),
      ...(unsealed && { unsealed }),
      ...(expires !== undefined && { expires }),
    }
    const [stray] = Object.keys(flags)
    if (from === undefined && stray !== undefined)
      throw new Error(`--${stray} is for a copy: add --from STACK`)
    const asCopy = from === undefined ? undefined : toTerms({ ...flags, from })
    const { api, project, options } = await readDeployment(names, values, asCopy)
    process.exitCode = await (from === undefined
      ? deploy(api, project, options)
      : deployCopy(api, project, options, { ...flags, from }))
  })

function toTerms({ from, unsealed, empty }: CopyFlags): StackCopyTerms {
  return { original: from, isSealed: !unsealed, ...(empty && { isEmpty: empty }) }
}

/** Prepares the deployment first, so that a refusal or a failed build leaves an existing copy as it is. */
async function deployCopy(
  api: DaemonClient,
  project: Project,
  options: DeployOptions,
  flags: CopyFlags,
): Promise<number> {
  const { name: id } = project.model
  const { from } = flags
  if (id === from) throw new Error('the copy needs a name of its own: add -p NAME')
  if (options.services?.length) throw new Error('--from replaces the whole stack: name no service')
  const existing = await tolerating([404], call(api, 'GET /skep/v1/stacks/{id}/copy', { id }))
  const asCopy = toTerms(flags)

  return deploy(api, project, { ...options, asCopy }, async (calls, applyOptions, { services }) => {
    const json = { ...flags, services, replace: existing !== undefined }
    if (options.dryRun) {
      const content = await call(api, 'POST /skep/v1/stacks/{id}/copy/plan', { id, json })
      printContent(id, from, content)
      return applyStack(api, id, calls, applyOptions)
    }
    await calls.plan()
    if (existing !== undefined && !options.yes) {
      printContent(id, from, await call(api, 'POST /skep/v1/stacks/{id}/copy/plan', { id, json }))
      await confirm(`Stop ${id}, and delete its present data forever?`)
    }
    printContent(id, from, await call(api, 'POST /skep/v1/stacks/{id}/copy', { id, json }))
    try {
      await awaitData(api, id)
      return await applyStack(api, id, calls, applyOptions)
    } catch (error) {
      // Exit code 1 would say that nothing has changed.
      const text = `stack ${id} is not deployed: ${errorText(error)}`
      console.error(text)
      setFailure(error, text)
      return exitCodes.failed
    }
  })
}

function printContent(
  name: string,
  from: string,
  { backupAt, totalBytes, warnings }: RouteResponse<'POST /skep/v1/stacks/{id}/copy'>,
): void {
  console.log(
    backupAt === undefined
      ? `${name} starts without data.`
      : `${name} gets the backup of ${from} from ${backupAt} (${formatBytes(totalBytes)}).`,
  )
  for (const text of warnings) console.log(`! ${text}`)
}

/** Waits without a time limit, because a restore takes as long as its size demands. */
async function awaitData(api: DaemonClient, id: string): Promise<void> {
  const read = () =>
    call(api, 'GET /skep/v1/stacks/{id}/copy', { id, query: { wait: true, timeoutSeconds: pollSeconds } })
  let text = `restoring ${id}`
  await stepProgress(env, process.stderr)(
    () => text,
    async () => {
      for (;;) {
        const { state, error, obstacle, copiedBytes, totalBytes } = await startDeadline().ask(read)
        if (state === 'ready') return
        if (state === 'failed') throw new Error(`its restore has failed: ${error}`)
        if (state === 'removing') throw new Error('somebody has removed it')
        const step =
          state === 'clearing'
            ? `deleting the data of ${id}`
            : `restoring ${id}: ${formatBytes(copiedBytes)} of ${formatBytes(totalBytes)}`
        text = obstacle === undefined ? step : `${step} (${obstacle})`
      }
    },
  )
}
