// The labels `skep.post-start` and `skep.pre-stop`, which carry Compose's `post_start` and `pre_stop`.
import { mapValues } from '../../env/own.js'
import { tryParseJson } from '../text/json.js'
import type { LabelParser } from './parsers.js'

/** A command that runs in a task's container, as with `docker exec`. The keys are those of a Compose file. */
export interface ServiceHook {
  readonly command: readonly string[]
  readonly user?: string
  readonly privileged?: boolean
  readonly working_dir?: string
  readonly environment?: Readonly<Record<string, string>>
}

/** The label for each Compose key. */
export const hookLabels = { post_start: 'skep.post-start', pre_stop: 'skep.pre-stop' } as const
export type HookKind = keyof typeof hookLabels

export const isHookLabel = (name: string): boolean =>
  name === hookLabels.post_start || name === hookLabels.pre_stop

export const hooks: LabelParser<readonly ServiceHook[]> = {
  expected:
    'a JSON array such as [{"command":["touch","/ready"]}]. A hook may also have user, privileged, an absolute working_dir and environment',
  parse(text) {
    const list = tryParseJson(text)
    return Array.isArray(list) && list.length > 0 && list.every(isHook) ? list : undefined
  },
}

/** Whether a label's value has a hook with `privileged`. */
export function hasPrivilegedHook(text: string): boolean {
  return hooks.parse(text)?.some(({ privileged }) => privileged) === true
}

/** Returns a label's value with `mask` in place of the values of its variables, which are often passwords. */
export function maskHookVariables(text: string, mask: string): string {
  const masked = hooks.parse(text)?.map((hook) => {
    if (hook.environment === undefined) return hook
    return { ...hook, environment: mapValues(hook.environment, () => mask) }
  })
  return masked === undefined ? mask : JSON.stringify(masked)
}

const isText = (value: unknown): value is string => typeof value === 'string'
const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

function isHook(value: unknown): value is ServiceHook {
  if (!isObject(value)) return false
  const { command, user = '', privileged = false, working_dir = '/', environment = {}, ...unknown } = value
  if (!Array.isArray(command) || command.length === 0 || !command.every(isText)) return false
  if (!isText(user) || typeof privileged !== 'boolean') return false
  if (!isText(working_dir) || !working_dir.startsWith('/')) return false
  if (!isObject(environment) || !Object.values(environment).every(isText)) return false
  return Object.keys(unknown).length === 0
}
