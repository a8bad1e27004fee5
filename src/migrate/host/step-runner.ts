import { inTime } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { errorText, SwarmError } from '../../model/errors.js'
import type { HostStep, MigrationPlan, StepResult } from '../protocol.js'

/**
 * A request to run a migration step returns after this long, even if the step is still running. The node that
 * coordinates the migration then asks again, so it quickly notices if this host dies.
 */
export const stepCallMs = 2000

export interface StepRunnerHost {
  /** Returns the migration plan that is recorded in this host's journal, if any. */
  currentPlan(): MigrationPlan | undefined
  /** The IDs of the current managers. A caller's certificate is not enough: it outlives a demotion or removal. */
  managerIds(): Promise<readonly string[]>
  /** @returns the step's warnings for the user, if it has any. */
  perform(step: HostStep, plan: MigrationPlan): Promise<readonly string[] | void>
}

/** Authorizes the coordinator's requests, and runs the migration steps on this host one at a time. */
export class StepRunner {
  readonly #env: Env
  readonly #host: StepRunnerHost
  readonly #queue = new SerialQueue()
  #running: { readonly key: string; readonly ended: Promise<readonly string[]> } | undefined

  constructor(env: Env, host: StepRunnerHost) {
    this.#env = env
    this.#host = host
  }

  /** @throws {SwarmError} PermissionDenied unless the caller is currently a manager. */
  async requireManager(callerId: string): Promise<void> {
    if (!(await this.#host.managerIds()).includes(callerId))
      throw new SwarmError('PermissionDenied', `this host does not know node ${callerId} as a manager`)
  }

  /**
   * Starts a migration step, or resumes waiting for it if it is already running.
   * @throws {SwarmError} PermissionDenied if the caller is not authorized, Aborted if this host is running a different
   * migration plan, or Unknown if the step fails.
   */
  async run(callerId: string, step: HostStep, plan: MigrationPlan): Promise<StepResult> {
    if (callerId !== plan.coordinatorId)
      throw new SwarmError('PermissionDenied', 'only the coordinator of an order may send its steps')
    const key = `${callerId} ${plan.id} ${step}`
    if (this.#running?.key !== key) {
      await this.#admit(step, plan)
      this.#running = { key, ended: this.#queue.run(() => this.#perform(step, plan)) }
    }
    const running = this.#running
    const forget = () => {
      if (this.#running === running) this.#running = undefined
    }
    const warnings = await inTime(this.#env, stepCallMs, running.ended).catch((error: unknown) => {
      forget()
      throw error
    })
    if (warnings !== undefined) forget()
    return warnings ?? null
  }

  /**
   * Refuses a step of a plan other than the one in this host's journal, unless the step can begin a new operation and
   * comes from a current manager.
   */
  async #admit(step: HostStep, plan: MigrationPlan): Promise<void> {
    const current = this.#host.currentPlan()
    if (current?.id === plan.id && current.coordinatorId === plan.coordinatorId) return
    const opensOrder =
      (step === 'prepare' && current === undefined) ||
      (step === 'recall' && plan.goal === 'undo') ||
      (step === 'clean' && (current === undefined || plan.goal === 'finish'))
    if (!opensOrder) throw new SwarmError('Aborted', 'the host follows another order')
    await this.requireManager(plan.coordinatorId)
  }

  async #perform(step: HostStep, plan: MigrationPlan): Promise<readonly string[]> {
    try {
      // Check again, because another plan (such as an undo) may have replaced this one while the step was queued.
      await this.#admit(step, plan)
      this.#env.log.info({ step }, 'beginning a step of the migration')
      return (await this.#host.perform(step, plan)) ?? []
    } catch (cause) {
      this.#env.log.warn({ step, err: cause }, 'a step of the migration failed')
      throw cause instanceof SwarmError ? cause : new SwarmError('Unknown', errorText(cause), { cause })
    }
  }
}
