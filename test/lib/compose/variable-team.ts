// People who deploy one stack from their own clones. It runs the loader of `skep`, and the manager's writes and plans.
import { locateProject } from '../../../src/cli/compose/locate.js'
import { loadProject } from '../../../src/cli/compose/project.js'
import type { Project } from '../../../src/compose/project.js'
import { readResolved } from '../../../src/compose/resolved.js'
import { toStack } from '../../../src/compose/stack/stack.js'
import type { Value } from '../../../src/compose/tree.js'
import { describeVariables, withLiteralStoredValues } from '../../../src/deploy/variables.js'
import { teamOnManager } from '../../../src/features/team/manager/index.js'
import type { StackChange, StackSpec } from '../../../src/manager/control/interface.js'
import { listDeployments } from '../../../src/manager/policy/deployments.js'
import { listExpandedVariables } from '../../../src/manager/policy/stored-values.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { splitPair } from '../../../src/model/text/key-value.js'
import type { Api } from '../../../src/routes/call.js'
import { revisionEntries } from '../../../src/routes/services/history.js'
import { listNamedChanges } from '../../../src/routes/services/named-changes.js'
import { Fixture } from '../../unit/manager/control/fixture.js'

export type Texts = Readonly<Record<string, string>>

export interface Clone {
  /** The service `web` of its Compose file. */
  readonly web: object
  /** Its other files, by name. */
  readonly files?: Texts
  readonly shell?: Texts
  /** Names the checkout, if Git tracks none of those files. */
  readonly owner?: string
  /** The flags `--env-file` and `--change-variable`. */
  readonly envFiles?: readonly string[]
  readonly changeVariable?: readonly string[]
}

const api: Api = {
  json: () =>
    Promise.resolve({ name: 'root', role: 'admin', stacks: [], clusterVersion: latestClusterVersion }),
}

export const toEnvFile = (variables: Texts): string =>
  Object.entries(variables)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('')

export class Team extends Fixture {
  /** All plans and warnings so far. */
  output = ''

  constructor() {
    super({ parts: [teamOnManager] })
  }

  get stored() {
    return listExpandedVariables(this.store.view, 'shop')
  }

  get web() {
    return this.store.view.services.list()[0]
  }

  get environment(): Texts {
    return Object.fromEntries(this.web?.spec.TaskTemplate?.ContainerSpec?.Env?.map(splitPair) ?? [])
  }

  get history(): string {
    const revisions = this.web === undefined ? [] : [...revisionEntries(this.store.view, this.web)]
    return JSON.stringify(revisions.map(({ changes }) => changes))
  }

  set(set: Texts, remove: readonly string[] = []): Promise<void> {
    return this.control.changeVariables({ stack: 'shop', set, remove })
  }

  /** Reads a clone as `skep deploy` does. */
  load({ web, files = {}, shell = {}, envFiles = [] }: Clone): Project {
    const all: Texts = { ...files, 'compose.yaml': JSON.stringify({ services: { web } }) }
    const readFile = (path: string) => {
      const text = all[path.slice('/shop/'.length)]
      return text === undefined ? undefined : Buffer.from(text)
    }
    const source = locateProject({
      workingDirectory: '/shop',
      files: [],
      envFiles,
      environment: shell,
      readFile,
    })
    return loadProject({ ...source, profiles: [], stored: { stack: 'shop', variables: this.stored } })
  }

  async deploy(clone: Clone): Promise<void> {
    await this.apply(this.load(clone), clone.changeVariable, clone.owner)
  }

  /** Deploys a model as the API does. */
  async send(web: Value, changeVariable: readonly string[] = []): Promise<void> {
    await this.apply(readResolved({ services: { web } }, 'shop', this.stored), changeVariable)
  }

  async apply(project: Project, changeVariable?: readonly string[], owner?: string): Promise<void> {
    this.output += project.warnings.join()
    const { fields } = await describeVariables(api, project, ['web'], changeVariable, (envFiles) =>
      Promise.resolve(
        owner === undefined ? { envFiles: [], checkoutIds: [] } : { envFiles, checkoutIds: [owner] },
      ),
    )
    await this.#store({ ...toStack(withLiteralStoredValues(project), () => undefined), ...fields })
  }

  /** Deploys as a client that reports no origins, and names only the variables that had a value. */
  async deployWithoutOrigins(web: Value, variables: readonly string[]): Promise<void> {
    const stack = toStack(readResolved({ services: { web } }, 'shop'), () => undefined)
    const source = { directory: '/shop', files: [], namesFiles: false, envFiles: [], profiles: [] }
    await this.#store({ ...stack, sources: [{ ...source, serviceNames: ['shop_web'], variables }] })
  }

  /** @param steps how many entries of the history to go back. */
  async rollBack(steps = 1): Promise<void> {
    const entry = listDeployments(this.store.view, 'shop').at(-1 - steps)
    if (entry === undefined) return
    const { networks, services, number } = entry
    await this.#store({ networks, services, configs: [], secrets: [], dependencies: [] }, number)
  }

  async #store(stack: StackSpec, rollbackTo?: number): Promise<void> {
    const plan = await this.deployStack(stack, { rollbackTo, dryRun: true })
    this.#print(plan.changes)
    this.env.advance(1000)
    await this.deployStack(stack, { rollbackTo })
    this.env.advance(1000)
  }

  #print(changes: readonly StackChange[]): void {
    for (const { before, after, note } of changes)
      this.output += JSON.stringify([
        note,
        before && after && listNamedChanges(this.store.view, before, after),
      ])
  }
}
