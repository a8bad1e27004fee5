// Reads the `env_file` and `label_file` of a service and its hooks.
import { posix } from 'node:path'
import type { Lookup } from '../../compose/interpolate.js'
import type { ServiceModel } from '../../compose/keys/types.js'
import { withLocation, type Positions } from '../../compose/positions.js'
import type { UsedVariables } from '../../compose/project.js'
import { groupVariables, toVariable, type Variable } from '../../compose/variable-uses.js'
import { passStoredAdvice } from '../../model/stacks/variables.js'
import { createLookup, parseEnvFile, parseRawEnvFile, reportUnset, startVariables } from './env-file.js'
import type { LoadContext } from './load.js'
import type { ProjectEnvironment } from './variables.js'

type EnvFiles = NonNullable<ServiceModel['env_file']>
type Written = NonNullable<ServiceModel['environment']>

/** The variables that the env files of a service or hook pass on. */
export interface PassedVariables extends UsedVariables {
  /** The first reason why one of their values is unusable. */
  readonly refusal: Error | undefined
}

export interface ServiceWithFiles {
  readonly service: ServiceModel
  readonly passed: PassedVariables
  /** For each `pre_start` hook that has env files of its own. */
  readonly passedToHooks: readonly (PassedVariables | undefined)[]
}

/**
 * The `environment` and `labels` of the service and its hooks take precedence over the files.
 * @throws {Error} if a required file is missing.
 */
export function readServiceFiles(
  key: string,
  service: ServiceModel,
  context: LoadContext,
  positions: Positions,
  project: ProjectEnvironment,
): ServiceWithFiles {
  const { env_file: envFiles = [], label_file: labelFiles = [], ...others } = service
  const { environment: ownVariables = {}, labels: ownLabels = {} } = service
  const { environment, passed } = readEnvFiles(key, envFiles, ownVariables, context, project)

  // Behaviour: compose-go 2.18 loader/normalize.go, which merges a hook over its service before it reads any file.
  const hooks = service.pre_start?.map(({ env_file: hookFiles, ...hook }, index) => {
    if (hookFiles === undefined) return { hook }
    const written = { ...ownVariables, ...hook.environment }
    const read = withLocation(['services', key, 'pre_start', String(index), 'env_file'], positions, () =>
      readEnvFiles(key, [...envFiles, ...hookFiles], written, context, project),
    )
    return { hook: { ...hook, environment: read.environment }, passed: read.passed }
  })

  const labels = new Map<string, string>()
  for (const path of labelFiles) {
    parseEnvFile(path, readRequired(path, context), {
      lookup: () => undefined,
      variables: labels,
      size: context.reader.size,
      onUnset: (variable) => reportUnset(variable, context.warn),
    })
  }

  return {
    service: {
      ...others,
      environment,
      labels: { ...Object.fromEntries(labels), ...ownLabels },
      ...(hooks && { pre_start: hooks.map(({ hook }) => hook) }),
    },
    passed,
    passedToHooks: hooks?.map((hook) => hook.passed) ?? [],
  }
}

function readRequired(path: string, { reader }: LoadContext): string {
  const text = reader.text(path)
  if (text === undefined) throw new Error(`cannot find ${path}`)
  return text
}

function readEnvFiles(
  key: string,
  files: EnvFiles,
  written: Written,
  context: LoadContext,
  { stored, ignored, ignoredFile }: ProjectEnvironment,
): { readonly environment: Written; readonly passed: PassedVariables } {
  const { reader, uses, find, warn, directory } = context
  const lookUpWritten = createLookup(written)
  const lookUpInProject = uses.observe(find, ['services', key])
  const lookup: Lookup = (name) => {
    const isOwn = lookUpWritten(name) !== undefined || scope.variables.has(name)
    return isOwn && find(name)?.value === undefined ? lookUpWritten(name) : lookUpInProject(name)
  }
  const { scope, variables: assigned } = startVariables(lookup, reader.size, warn)

  const passed = new Map<string, Variable & { readonly envFile: string }>()
  const envFiles: string[] = []
  const absentEnvFiles: string[] = []
  for (const { path, format, required } of files) {
    const envFile = posix.relative(directory, path)
    if (path === posix.join(directory, '.env')) {
      for (const [name, variable] of stored) {
        reader.size.add(1, name.length + (variable.value?.length ?? 0))
        scope.variables.set(name, variable.value ?? '')
        passed.set(name, { ...variable, envFile })
      }
    }
    if (path === ignoredFile) {
      for (const [name, { value }] of ignored) {
        if (value && !passed.has(name)) passed.set(name, { value: undefined, origin: 'ignored', envFile })
      }
      absentEnvFiles.push(envFile)
      continue
    }

    if (required && stored.size > 0 && reader.text(path) === undefined)
      throw new Error(`cannot find ${path}: restore it, or ${passStoredAdvice}`)
    envFiles.push(envFile)
    assigned.clear()
    const parse = format === 'raw' ? parseRawEnvFile : parseEnvFile
    if (required || reader.text(path) !== undefined) parse(path, readRequired(path, context), scope)
    if (assigned.size === 0) absentEnvFiles.push(envFile)
    for (const [name, { value, refusal }] of assigned) {
      const origin = value === stored.get(name)?.value ? 'store' : 'file'
      passed.set(name, { ...toVariable(value, origin), refusal, envFile })
    }
  }

  const used = [...passed].filter(([name]) => !Object.hasOwn(written, name))
  const references = used.flatMap(([, variable]) => variable.references ?? [])
  uses.note(references, find, ['services', key])
  return {
    environment: { ...Object.fromEntries(scope.variables), ...written },
    passed: {
      groups: groupVariables(used.map(([name, { origin, envFile }]) => ({ name, origin, envFile }))),
      envFiles,
      absentEnvFiles,
      refusal: used.find(([, { refusal }]) => refusal !== undefined)?.[1].refusal,
    },
  }
}
