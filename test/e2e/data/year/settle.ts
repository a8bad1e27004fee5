// Checks the invariants after each event, and follows the remedies of `skep status` until they hold.
import assert from 'node:assert/strict'
import { commandLine } from '../../../../src/model/text/shell.js'
import { skep } from '../../../lib/clients/skep-cli.js'
import type { Lab, Status } from './lab.js'
import type { Server } from '../../../lib/hosts/server.js'
import type { Service, Stack } from './stack.js'

/** A problem that lasts this long gets its cure. Earlier is allowed too, but would hide that Skep recovers by itself. */
const cureAfterMs = 1500

/** After this time, a problem with intact data counts as a needless wait, whether or not it ends by itself. */
const needlessAfterMs = 10_000

/** A container that has only just started misses its stop signal, so its successor waits this much longer. */
const stopGraceMs = 10_000

const onlyShows = /^(skep (explain|history|logs|ps)|docker service (logs|ps)) /

type Problem = Status['problems'][number]

/**
 * Waits until the swarm has converged and every server writes again. Then runs backups, and reads all ledgers back.
 * @param stacks the stacks whose backup runs in any case.
 * @returns the cures that it ran.
 * @throws if a ledger is wrong, or if a service neither writes nor gets a cure that works.
 */
export async function settle(lab: Lab, stacks: readonly Stack[]): Promise<readonly string[]> {
  const administrator = new Administrator(lab)
  for (const server of lab.servers) await lab.untilNodeIs('ready', server)
  const servers = lab.services.filter(({ role }) => role !== 'backup')
  const untilAllWrite = () => {
    let known = new Set(servers.map(({ ledger }) => ledger.last))
    return lab.until('the swarm to converge, with one writer for each ledger', async () => {
      if (await administrator.attend()) {
        const counts = await Promise.all(servers.map(async (one) => (await lab.containersOf(one)).length))
        if (counts.every((count) => count === 1))
          return servers.every(({ ledger }) => !known.has(ledger.last))
      }
      known = new Set(servers.map(({ ledger }) => ledger.last))
      return false
    })
  }
  await untilAllWrite()
  await lab.untilCachesRun()

  const due = lab.stacks.filter((stack) => stacks.includes(stack) || stack.backup.ledger.loss !== undefined)
  for (const { backup } of due) {
    const { last } = backup.ledger
    let hasEnded = false
    const run = lab.run(`skep run ${backup.name}`).finally(() => (hasEnded = true))
    await lab.until(`the run of ${backup.name}`, async () => (await administrator.attend()) && hasEnded)
    assert.equal((await run).code, 0)
    await lab.until(`the entry of ${backup.name}`, () => backup.ledger.last !== last)
  }

  await Promise.all(lab.services.map((service) => lab.compare(service)))
  return administrator.cures
}

interface Cure {
  readonly command: string
  /** Set if the remedy says that the command must run on this server. */
  readonly server?: Server | undefined
  /** Set if the command accepts that this service has lost data. */
  readonly lost?: Service
}

class Administrator {
  readonly cures: string[] = []
  readonly #lab: Lab
  /** When each command was first offered, in monotonic ms. */
  #offered = new Map<string, number>()
  /** When each problem with intact data was first seen, by its text. */
  #seen = new Map<string, number>()
  readonly #counted = new Set<string>()

  constructor(lab: Lab) {
    this.#lab = lab
  }

  /** Looks at the status once, and runs a cure if one is due. @returns whether nobody has to act. */
  async attend(): Promise<boolean> {
    const status = await this.#lab.status()
    const nowMs = performance.now()
    // The status may repeat a remedy until the node has looked again.
    const cures = this.#curesIn(status).filter(({ command }) => !this.cures.includes(command))
    this.#offered = new Map(cures.map(({ command }) => [command, this.#offered.get(command) ?? nowMs]))
    const isNeedless = ({ command, lost }: Cure) => lost === undefined && command.startsWith('skep volume')
    const due = cures.find(
      (cure) =>
        nowMs - (this.#offered.get(cure.command) ?? nowMs) >=
        (isNeedless(cure) ? needlessAfterMs : cureAfterMs),
    )
    this.#countWaits(status, nowMs)
    if (due !== undefined) await this.#run(due)
    return status?.converged === true
  }

  /** All hosts are back. So a problem that mentions data is needless, unless data was lost or has a second writer. */
  #countWaits(status: Status | undefined, nowMs: number): void {
    const { services, needlessWaits } = this.#lab
    const hasCause = (text: string) =>
      /container \S+ (both )?writes? to/.test(text) ||
      services.some(({ ledger, source }) => ledger.loss !== undefined && text.includes(source))
    const texts = (status?.problems ?? [])
      .map(({ text }) => text)
      .filter((text) => /\b(volume|path) /.test(text) && !hasCause(text))
    this.#seen = new Map(texts.map((text) => [text, this.#seen.get(text) ?? nowMs]))
    for (const [text, sinceMs] of this.#seen) {
      const limitMs = needlessAfterMs + (text.endsWith('must stop first') ? stopGraceMs : 0)
      if (nowMs - sinceMs < limitMs || this.#counted.has(text)) continue
      this.#counted.add(text)
      needlessWaits.push(text)
      console.log(`needless wait: ${text}`)
    }
  }

  async #run({ command, server, lost }: Cure): Promise<void> {
    const lab = this.#lab
    this.#offered.delete(command)
    const { code, stdout } = await skep(lab.manager, ['status', '--format', 'json'])
    const status = JSON.parse(stdout) as Status
    if (!this.#curesIn(status).some((cure) => cure.command === command)) return
    assert.equal(code, 1, 'skep status offers a cure, so it must fail')
    for (const { text } of status.problems) lab.note(`problem: ${text}`)
    lost?.ledger.acceptLoss()
    this.cures.push(command)
    if (lost === undefined && command.startsWith('skep volume')) lab.needlessWaits.push(command)
    await lab.ok(command, undefined, server)
  }

  #curesIn(status: Status | undefined): readonly Cure[] {
    return (status?.problems ?? []).flatMap((problem) => this.#remedyOf(problem) ?? [])
  }

  /** The first remedy. If the event has destroyed the data, the remedy that accepts what is left of it. */
  #remedyOf(problem: Problem): Cure | undefined {
    const remedies = problem.remedies.map(({ text, command }) => ({
      text,
      command: command && commandLine(command),
    }))
    const { services, servers } = this.#lab
    for (const lost of services.filter(({ ledger }) => ledger.loss !== undefined)) {
      const word = `skep volume ${lost.ledger.loss?.kept === 0 ? 'forget' : 'use'} ${lost.source} `
      const command = remedies.find((one) => one.command?.startsWith(word))?.command
      if (command !== undefined) return { command, lost }
    }
    // An update that has met a full disk stays paused, as in Docker.
    const undo = remedies.find((one) => one.command?.startsWith('docker service rollback'))
    const first = /^service \S+ is paused: .*no space left/.test(problem.text) ? undo : remedies[0]
    const [, command = first?.command, node] =
      /^Run '(docker [^']+)' on (node-\d)/.exec(first?.text ?? '') ?? []
    if (command === undefined || onlyShows.test(command)) return undefined
    return { command, server: servers.find(({ name }) => name === node) }
  }
}
