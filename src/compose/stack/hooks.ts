import { hookLabels, type ServiceHook, type HookKind } from '../../model/labels/hooks.js'
import type { Environment, HookModel, ServiceModel } from '../model.js'
import { omitUndefined, undefinedIfEmpty } from './present.js'

/** Converts `post_start` and `pre_stop` to their labels. @throws {Error} for a hook that could never run. */
export function toHookLabels(service: ServiceModel): Environment {
  const labels: Record<string, string> = {}
  for (const kind of ['post_start', 'pre_stop'] as const) {
    const hooks = (service[kind] ?? []).map((hook) => toHook(hook, kind))
    if (hooks.length > 0) labels[hookLabels[kind]] = JSON.stringify(hooks)
  }
  return labels
}

function toHook(
  { command, user, privileged, working_dir, environment = {} }: HookModel,
  kind: HookKind,
): ServiceHook {
  if (!command?.length) throw new Error(`a ${kind} hook has no command: give it one, or remove it`)
  if (working_dir && !working_dir.startsWith('/'))
    throw new Error(`the working_dir of a ${kind} hook is not an absolute path: start it with /`)

  // Sort the variables, so that their order in the file does not replace the tasks.
  const variables = Object.entries(environment)
    .filter((entry): entry is [string, string] => entry[1] !== null)
    .sort(([a], [b]) => (a < b ? -1 : 1))
  return omitUndefined<ServiceHook>({
    command,
    user: user || undefined,
    privileged: privileged || undefined,
    working_dir: working_dir || undefined,
    environment: undefinedIfEmpty(Object.fromEntries(variables)),
  })
}
