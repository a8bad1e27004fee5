// Draws a project's sources of variables, and the commands that its team runs from different clones.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { ComposeError } from '../../../../src/compose/positions.js'
import { SwarmError } from '../../../../src/model/errors.js'
import { Team, toEnvFile, type Clone, type Texts } from '../../../lib/compose/variable-team.js'
import { seeded } from '../../../lib/properties.js'
import { firstSeed, seedCount } from '../../../sim/seeds.js'

const names = ['A', 'B', 'C'] as const
type Name = (typeof names)[number]

/** How the Compose file uses a variable. With `env_file`, it only passes it on. */
const uses = {
  braced: '${#}',
  default: '${#:-fallback}',
  url: 'db://app:${#:-}@db',
  bare: null,
  env_file: undefined,
}
type Layout = Readonly<Record<Name, keyof typeof uses>>

const someName = fc.constantFrom(...names)
const someUse = fc.constantFrom('braced', 'default', 'url', 'bare', 'env_file')
const layouts = fc.record({ A: someUse, B: someUse, C: someUse })

/** The owner has production's `.env` until the import. A colleague has one for development, and CI has none. */
const deployments = fc.record({
  kind: fc.constant('deploy'),
  person: fc.constantFrom('owner', 'owner', 'colleague', 'ci', 'api'),
  inShell: fc.option(fc.record({ name: someName, isEmpty: fc.boolean() }), { freq: 2 }),
  allowed: fc.option(someName, { freq: 2 }),
})
const commands = fc.oneof(
  { weight: 5, arbitrary: deployments },
  { weight: 3, arbitrary: fc.record({ kind: fc.constantFrom('set', 'set', 'rm', 'edit'), name: someName }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom('import', 'rollback') }) },
)
type Command = typeof commands extends fc.Arbitrary<infer T> ? T : never
type Deployment = Extract<Command, { kind: 'deploy' }>

/** Plays commands, and remembers what people have asked for. */
class Play {
  readonly team = new Team()
  readonly #layout: Layout
  #step = 0
  #ownersFile: Texts | undefined = { A: 'owner-A', B: 'owner-B', C: 'owner-C' }
  #stored: Texts = {}
  /** The variables that somebody has removed from the store since the last deployment. */
  readonly #removed = new Set<string>()

  constructor(layout: Layout) {
    this.#layout = layout
  }

  /** Returns the value of each variable in the service. A default counts as none. */
  get values(): Texts {
    const { environment } = this.team
    const read = (name: Name) => /(owner|stored|shell|dev)-[\w-]+/.exec(environment[name] ?? '')?.[0] ?? ''
    return Object.fromEntries(names.map((name) => [name, read(name)]))
  }

  async run(command: Command): Promise<void> {
    this.#step++
    this.team.output = ''
    if (command.kind === 'deploy') await this.#deploy(command)
    else if (command.kind === 'rollback') await this.#rollBack()
    else if (command.kind === 'import') {
      await this.#store(this.#ownersFile ?? {})
      this.#ownersFile = undefined
    } else if ('name' in command) await this.#change(command.kind, command.name)

    const output = this.team.output + this.team.history
    assert.doesNotMatch(output, /stored-/)
    for (const value of Object.values(this.#stored)) assert.ok(!output.includes(value), `prints ${value}`)
  }

  async #change(kind: string, name: Name): Promise<void> {
    if (kind === 'set') await this.#store({ [name]: `stored-${name}-${this.#step}` })
    if (kind === 'edit' && this.#ownersFile !== undefined)
      this.#ownersFile = { ...this.#ownersFile, [name]: `owner-${this.#step}-${name}` }
    if (kind === 'rm' && name in this.#stored) {
      await this.team.set({}, [name])
      this.#stored = Object.fromEntries(Object.entries(this.#stored).filter(([other]) => other !== name))
      this.#removed.add(name)
    }
  }

  async #store(variables: Texts): Promise<void> {
    await this.team.set(variables)
    this.#stored = { ...this.#stored, ...variables }
  }

  /** @returns false if the command was refused, which must change nothing. */
  async #attempt(command: () => Promise<void>): Promise<boolean> {
    const before = this.team.web
    try {
      await command()
      return true
    } catch (error) {
      if (!(error instanceof SwarmError || error instanceof ComposeError)) throw error
      this.team.output += error.message
      assert.equal(this.team.web, before)
      return false
    }
  }

  async #rollBack(): Promise<void> {
    const before = this.values
    await this.#attempt(() => this.team.rollBack())
    for (const name of names) {
      const wasStored = before[name] === this.#stored[name] && this.values[name]?.startsWith('stored-')
      if (wasStored) assert.equal(this.values[name], before[name], `the rollback has changed ${name}`)
    }
  }

  #describeService() {
    const named = names.filter((name) => this.#layout[name] !== 'env_file')
    const write = (name: Name) => uses[this.#layout[name]]?.replace('#', name) ?? null
    return {
      image: `app:${this.#step}`,
      command: ['serve', ...named.flatMap((name) => [`--${name}`, `\${${name}:-}`])],
      environment: Object.fromEntries(named.map((name) => [name, write(name)])),
    }
  }

  async #deploy({ person, inShell, allowed }: Deployment): Promise<void> {
    const isStoring = Object.keys(this.#stored).length > 0
    // Until a stack stores variables, each `.env` counts, as in Compose. So a colleague does not deploy then.
    if (person === 'colleague' && !isStoring) return
    const file: Texts | undefined = {
      owner: this.#ownersFile,
      colleague: { A: 'dev-A', C: 'dev-C', DEBUG: 'dev-1' },
      ci: undefined,
      api: undefined,
    }[person]
    const hasShell = inShell !== null && person !== 'api'
    const shell: Texts = hasShell ? { [inShell.name]: inShell.isEmpty ? '' : `shell-${this.#step}` } : {}
    const changeVariable = allowed === null ? [] : [allowed]
    const service = this.#describeService()
    const clone: Clone = {
      web: { ...service, env_file: [{ path: '.env', required: false }] },
      files: file === undefined ? {} : { '.env': toEnvFile(file) },
      shell,
      changeVariable,
    }

    const before = this.values
    const isNew = this.team.web === undefined
    const isAccepted = await this.#attempt(() =>
      person === 'api' ? this.team.send(service, changeVariable) : this.team.deploy(clone),
    )
    const storesAll = names.every((name) => name in this.#stored)
    if (storesAll && !hasShell && (person === 'ci' || (person !== 'api' && !isNew)))
      assert.ok(isAccepted, `a needless refusal: ${this.team.output}`)
    if (!isAccepted) return

    assert.doesNotMatch(JSON.stringify(this.team.web?.spec), /dev-/)
    for (const name of names.filter((name) => name !== allowed && this.values[name] !== before[name])) {
      const isPassed = this.#layout[name] === 'env_file'
      const local = (isPassed ? undefined : shell[name]) ?? (isStoring ? undefined : file?.[name])
      const asked = this.#stored[name] ?? (local || (isPassed && this.#removed.has(name) ? '' : before[name]))
      assert.equal(this.values[name], asked, `nobody has asked to change ${name} from ${before[name]}`)
    }
  }
}

test(seeded('a value changes only on request, and no output has a stored one'), async () => {
  const property = fc.asyncProperty(
    layouts,
    fc.array(commands, { minLength: 4, maxLength: 16, size: 'max' }),
    async (layout, steps) => {
      const play = new Play(layout)
      for (const command of steps) await play.run(command)
    },
  )
  await fc.assert(property, { seed: firstSeed, numRuns: seedCount(80, 3000), includeErrorInReport: true })
})
