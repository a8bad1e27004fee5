import { posix } from 'node:path'
import { mapValues, ownValue } from '../../env/own.js'
import { errorText } from '../errors.js'
import { taskName, type Task } from '../objects.js'
import type { ContainerSpec, Mount } from '../spec/index.js'
import { expandTemplate } from '../go-template/evaluator.js'
import { asText, builtins, type TemplateFunction } from '../go-template/functions.js'
import { TemplateError } from '../go-template/parser.js'
import { Steps } from '../go-template/steps.js'
import type { TemplateMap, TemplateStruct } from '../go-template/values.js'
import { limits } from '../limits.js'

export { TemplateError }

/**
 * The budgets for all templates in one container spec, and for all templated secrets and configs of one task. The first
 * is small, because managers expand host names and mounts for every task.
 */
const maxSteps = { spec: limits.specTemplateSteps.max, payloads: limits.payloadTemplateSteps.max }

const fieldPath = String.raw`(?:\.\w+)+`
const plainString = String.raw`(?:"[^"\\\n]*"|\x60[^\x60]*\x60)`
const placeholder = new RegExp(
  String.raw`\{\{(?:- )? *(?:${fieldPath}|(?:(?:secret|config|env|index +${fieldPath}) +)?${plainString})(?: +-| *)\}\}`,
  'g',
)

/**
 * Whether each action in a template only inserts one value, as `{{.Task.Slot}}`, `{{secret "key"}}` and `{{"{{"}}` do.
 * Such a template behaves in the same way on every node.
 */
export function hasOnlyPlaceholders(template: string): boolean {
  return !template.replace(placeholder, '_').includes('{{')
}

/** Matches the start of `{{secret "name"}}`. */
export const secretAction = /\{\{(?:- )? *secret +["`]/

/** Returns the entries of `Env` that get a secret's value. */
export function listSecretVariables({ Env = [] }: ContainerSpec = {}): readonly string[] {
  return Env.filter((entry) => secretAction.test(entry))
}

/** The values available to Go templates in a task's spec, such as `{{.Service.Name}}`. */
export interface TemplateContext {
  readonly service: {
    readonly id: string
    readonly name: string
    readonly labels: Readonly<Record<string, string>>
  }
  readonly node: {
    readonly id: string
    readonly hostname: string
    readonly architecture: string
    readonly os: string
  }
  /** `slot` is the node ID for tasks that have no slot. */
  readonly task: { readonly id: string; readonly name: string; readonly slot: string }
}

/** Returns the values that Go templates in the task's spec can use when the task runs on `node`. */
export function taskTemplateContext(
  task: Pick<Task, 'id' | 'slot' | 'nodeId' | 'serviceId' | 'serviceAnnotations'>,
  node: {
    readonly id: string
    readonly hostname: string
    readonly platform: { readonly Architecture?: string; readonly OS?: string }
  },
): TemplateContext {
  const { id, slot, serviceId, serviceAnnotations } = task
  const { Architecture: architecture = '', OS: os = '' } = node.platform
  return {
    service: { id: serviceId ?? '', name: serviceAnnotations.name, labels: serviceAnnotations.labels },
    node: { id: node.id, hostname: node.hostname, architecture, os },
    task: { id, name: taskName(task), slot: slot === 0 ? node.id : String(slot) },
  }
}

/** Extra data available to a templated secret or config: the task's secrets, configs and environment variables. */
export interface PayloadSources {
  /** The content of each secret, keyed by its target file name. */
  readonly secrets: Readonly<Record<string, string>>
  readonly configs: Readonly<Record<string, string>>
  readonly env: Readonly<Record<string, string>>
}

/** A placeholder context for validating a spec. It has no labels, so a template that names a label fails. */
export const dummyTemplateContext: TemplateContext = {
  service: { id: 'serviceid', name: 'servicename', labels: {} },
  node: { id: 'nodeid', hostname: 'hostname', architecture: 'architecture', os: 'os' },
  task: { id: 'taskid', name: 'taskname', slot: '1' },
}

/**
 * Expands the templates in a container spec: the host name, environment values, mount sources and targets, and the
 * labels and driver options of volumes.
 * @param readSecret returns the text of a mounted secret, by its ID. Managers omit it.
 * @throws {TemplateError} with Go's message, prefixed with the field that failed.
 * Behaviour: moby/swarmkit template/expand.go.
 */
export function expandContainerSpec(
  spec: ContainerSpec,
  context: TemplateContext,
  readSecret: (id: string) => string = () => '',
): ContainerSpec {
  const struct = buildStruct(context, '*template.Context')
  const steps = new Steps(maxSteps.spec)
  const expand = createExpander(struct, steps, functions)
  const expandValue: Expand = (source) => {
    if (!secretAction.test(source)) return expand(source)
    // Any other template action could quote the secret in an error message, which users without access to it can read.
    if (!hasOnlyPlaceholders(source))
      throw new Error('a variable with a secret may have only plain placeholders, such as {{secret "key"}}')
    return createExpander(struct, steps, { ...functions, secret: mountedSecret(spec, readSecret) })(source)
  }
  const { Env, Mounts, Hostname } = spec
  return {
    ...spec,
    ...(Env && {
      Env: withErrorContext('env failed', () => Env.map((entry) => expandEnv(entry, expandValue))),
    }),
    ...(Mounts && {
      Mounts: withErrorContext('mounts failed', () => Mounts.map((mount) => expandMount(mount, expand))),
    }),
    ...(Hostname && { Hostname: withErrorContext('hostname failed', () => expand(Hostname)) }),
  }
}

/**
 * Returns a function that expands the payloads of one task's secrets and configs whose `Templating` driver is `golang`.
 * It throws a `TemplateError`. Behaviour: moby/swarmkit template/expand.go.
 */
export function createPayloadExpander(context: TemplateContext, sources: PayloadSources): Expand {
  return createExpander(buildStruct(context, '*template.PayloadContext'), new Steps(maxSteps.payloads), {
    ...functions,
    secret: lookup('secret', sources.secrets),
    config: lookup('config', sources.configs),
    env: defineNameLookup((name) => ownValue(sources.env, name) ?? ''),
  })
}

const functions: Readonly<Record<string, TemplateFunction>> = {
  ...builtins,
  join: {
    parameters: [],
    rest: 'string',
    call: ([separator, ...texts], steps) => {
      if (separator === undefined) throw new Error('runtime error: slice bounds out of range [1:0]')
      steps.copy(asText(separator).length * texts.length)
      return texts.map((text) => asText(text)).join(asText(separator))
    },
  },
}

export type Expand = (source: string) => string

/** All calls of the returned function share one budget. */
function createExpander(struct: TemplateStruct, steps: Steps, callable: typeof functions): Expand {
  return (source) => expandTemplate('expansion', source, struct, callable, steps)
}

function expandEnv(entry: string, expand: Expand): string {
  const at = entry.indexOf('=')
  if (at < 0 || !entry.includes('{{')) return entry
  return withErrorContext(
    `env ${JSON.stringify(entry)}`,
    () => entry.slice(0, at + 1) + expand(entry.slice(at + 1)),
  )
}

function expandMount(mount: Mount, expand: Expand): Mount {
  const { Source, Target, VolumeOptions: volume } = mount
  const driver = volume?.DriverConfig
  const text = (what: string, value: string) =>
    withErrorContext(what + JSON.stringify(value), () => expand(value))
  const map = (what: string, values: Readonly<Record<string, string>>) =>
    mapValues(values, (value, key) => text(`${what}: expanding map entry ${JSON.stringify(key)}=`, value))
  return {
    ...mount,
    ...(Source && { Source: text('mount source ', Source) }),
    ...(Target && { Target: text('mount target ', Target) }),
    ...(volume && {
      VolumeOptions: {
        ...volume,
        ...(volume.Labels && { Labels: map('volume labels', volume.Labels) }),
        ...(driver?.Options && {
          DriverConfig: { ...driver, Options: map('volume driver config', driver.Options) },
        }),
      },
    }),
  }
}

/** Calls `run`, and prefixes any error with the name of the field that was being expanded. */
function withErrorContext<T>(where: string, run: () => T): T {
  try {
    return run()
  } catch (error) {
    throw new TemplateError(`expanding ${where}: ${errorText(error)}`, { cause: error })
  }
}

/** Defines a template function with one string as its argument. */
function defineNameLookup(find: (name: string) => string | undefined): TemplateFunction {
  return { parameters: ['string'], call: ([name]) => find(asText(name)) }
}

/** Finds a secret by its target, as templated configs do. */
function mountedSecret({ Secrets = [] }: ContainerSpec, read: (id: string) => string): TemplateFunction {
  const resolvePath = (target = '') => posix.resolve('/run/secrets', target)
  return defineNameLookup((target) => {
    const secret = Secrets.find(({ File }) => resolvePath(File?.Name) === resolvePath(target))
    if (secret !== undefined) return read(secret.SecretID ?? '')
    throw new Error(`the service has no secret with the target ${target}: add it to the service's secrets`)
  })
}

function lookup(what: string, from: Readonly<Record<string, string>>): TemplateFunction {
  return defineNameLookup((key) => {
    if (Object.hasOwn(from, key)) return from[key]
    throw new Error(`${what} target ${key} not found`)
  })
}

function buildStruct({ service, node, task }: TemplateContext, type: string): TemplateStruct {
  const labels: TemplateMap = { kind: 'map', entries: service.labels }
  const platform: TemplateStruct = {
    kind: 'struct',
    type: 'template.Platform',
    fields: { Architecture: node.architecture, OS: node.os },
  }
  return {
    kind: 'struct',
    type,
    fields: {
      Service: {
        kind: 'struct',
        type: 'struct { ID string; Name string; Labels map[string]string }',
        fields: { ID: service.id, Name: service.name, Labels: labels },
      },
      Node: {
        kind: 'struct',
        type: 'struct { ID string; Hostname string; Platform template.Platform }',
        fields: { ID: node.id, Hostname: node.hostname, Platform: platform },
      },
      Task: {
        kind: 'struct',
        type: 'struct { ID string; Name string; Slot string }',
        fields: { ID: task.id, Name: task.name, Slot: task.slot },
      },
    },
  }
}
