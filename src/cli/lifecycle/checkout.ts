// What `run` and `restart` share. Both use this checkout's files without a deployment, and it may be older than CI's.
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { tolerating } from '../../client/daemon-client.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { isVersionOf } from '../../model/stacks/stack.js'
import { parseTime } from '../../model/text/time.js'
import { call, type Api } from '../../routes/call.js'
import type { Stack } from '../../compose/stack/stack.js'
import type { PlannedChange } from '../../routes/schema/types.js'
import { missingCommit } from '../deploy/git-message.js'
import type { Deployments } from '../deploy/history.js'

/** Says why the checkout is behind, if Git knows that it lacks the commit of the latest deployment. */
export async function lagInGit(directory: string, deployments: Deployments): Promise<string | undefined> {
  const commit = await missingCommit(directory, deployments.find(({ author }) => author)?.message)
  return commit && `this checkout lacks the deployed commit ${commit}`
}

/**
 * Whether no file has changed since a service became what it is now. If the files differ from the service
 * nevertheless, its release has come from elsewhere.
 * @param isCurrent whether a spec of the history is the service as it is now.
 */
export function isUntouched(
  paths: readonly string[],
  deployments: Deployments,
  isCurrent: (spec: ServiceSpec) => boolean,
): boolean {
  const end = deployments.findIndex(({ stack }) => !stack.services.some(isCurrent))
  const first = (end < 0 ? deployments : deployments.slice(0, end)).at(-1)
  // Unlike the time of modification, `ctime` also advances when somebody moves an older file into place.
  const changedMs = (path: string) => statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0
  const below = (path: string) =>
    statSync(path, { throwIfNoEntry: false })?.isDirectory()
      ? readdirSync(path, { recursive: true, encoding: 'utf8' }).map((name) => join(path, name))
      : []
  const all = paths.flatMap((path) => [path, ...below(path)])
  return first !== undefined && all.every((path) => changedMs(path) < (parseTime(first.setAt) ?? 0))
}

/** Returns the name that a plan gives to a config or secret of the file. */
export function plannedName(changes: readonly PlannedChange[], kind: 'config' | 'secret', base?: string) {
  return changes.find(
    (change) => change.kind === kind && change.action !== 'remove' && isVersionOf(change.name, base),
  )?.name
}

/**
 * Stores those of the planned configs and secrets that a spec refers to. The next deployment reuses or removes them.
 * @returns the spec with their IDs and full names.
 */
export async function withStoredFiles(
  api: Api,
  spec: ServiceSpec,
  files: Pick<Stack, 'configs' | 'secrets'>,
  changes: readonly PlannedChange[],
): Promise<ServiceSpec> {
  async function store(kind: 'config' | 'secret', wanted = '') {
    const file = files[`${kind}s`].find(({ Name }) => isVersionOf(wanted, Name))
    const name = (file && plannedName(changes, kind, file.Name)) ?? wanted
    if (file) await tolerating([409], call(api, `POST /${kind}s/create`, { json: { ...file, Name: name } }))
    return { name, id: (await call(api, `GET /${kind}s/{id}`, { id: name })).ID }
  }
  const { Configs = [], Secrets = [], ...container } = spec.TaskTemplate?.ContainerSpec ?? {}
  const configs = Configs.map(async (config) => {
    const { name, id } = await store('config', config.ConfigName)
    return { ...config, ConfigName: name, ConfigID: id }
  })
  const secrets = Secrets.map(async (secret) => {
    const { name, id } = await store('secret', secret.SecretName)
    return { ...secret, SecretName: name, SecretID: id }
  })
  const stored = { Configs: await Promise.all(configs), Secrets: await Promise.all(secrets) }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, ...stored } } }
}
