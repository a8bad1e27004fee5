// Each `skep host` command first computes a plan, shows it, and asks for confirmation. This file has the types of a
// plan, and that shared dialog.
import { wrongState } from '../../model/errors.js'
import { confirm } from '../ask.js'
import { printAs } from '../flags.js'
import { formatTable } from '../table.js'

export interface SshStep {
  /** The SSH address of the host that the step changes, such as `admin@203.0.113.1`. */
  readonly destination: string
  /** Describes the step in the plan and in the progress lines. */
  readonly text: string
}

/** The plan of a `skep host` command. */
export interface HostPlan<Step extends SshStep = SshStep> {
  readonly steps: readonly Step[]
  readonly notes: readonly string[]
  /** The reasons why the plan cannot run. If there are any, no step runs. */
  readonly obstacles: readonly string[]
}

export interface PlanOptions {
  readonly yes: boolean
  readonly dryRun: boolean
  readonly format: 'text' | 'json'
}

/** Returns the function that prints text for people. With `--format json`, standard output has only the plan. */
export const getPrinter = ({ format }: PlanOptions) => (format === 'json' ? console.error : console.log)

/**
 * Prints a plan. If it has steps, asks the user to confirm them.
 * @returns false for a dry run.
 * @throws {Error} if it has obstacles, or the user does not agree.
 */
export async function approve(plan: HostPlan, options: PlanOptions): Promise<boolean> {
  const { steps, notes, obstacles } = plan
  printAs(options.format, plan)
  if (obstacles.length > 0) throw wrongState(['nothing has changed, because:', ...obstacles].join('\n  '))
  const print = getPrinter(options)
  const rows = formatTable([['HOST', 'STEP'], ...steps.map(({ destination, text }) => [destination, text])])
  print([steps.length === 0 ? 'Nothing to change.' : rows.join('\n'), ...notes].join('\n\n'))
  if (options.dryRun) return false
  if (steps.length > 0 && !options.yes) await confirm('Continue?')
  print('')
  return true
}
