import { confined, confinedLabel, isNamedAfter, refusalError } from '../../model/access/access.js'
import { badRequest, SwarmError } from '../../model/errors.js'
import type { User } from '../../model/objects.js'
import type { NetworkSpec, SecretSpec, ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/store.js'
import type { Control, StackSpec, WriteArgs } from '../control/interface.js'
import { findConfig, findNetwork, findSecret, findService } from '../control/lookup.js'
import {
  mustAllowSpec,
  mustCopy,
  mustDeploy,
  mustHaveNoViolation,
  mustOwnService,
  mustUpload,
  findViolations,
  findStoredViolations,
  type SpecKind,
  type SpecViolation,
} from '../deployer-rules/admission.js'
import { restrictedView } from './restricted-view.js'
import { maxViolations } from '../deployer-rules/rule.js'
import { withoutAutomaticNames } from '../deployer-rules/spec-rules.js'

/** For each write that a deployer may call: a function that checks its arguments, and returns those to forward. */
type Confiners = { readonly [Name in keyof Control]?: (args: WriteArgs<Name>) => WriteArgs<Name> }

/**
 * Checks and rewrites the arguments of a write by a deployer (a user who may change only its own stacks). It runs on
 * the manager that receives the request, and the leader checks the result again in `changes.ts`.
 *
 * Names are resolved only among the objects that the user sees, and a forbidden spec is refused before its references
 * are looked up. So no error message reveals what other stacks contain.
 * @throws {SwarmError} PermissionDenied, also for a write that is not listed here; NotFound.
 */
export function confineRequest(user: User, whole: View, name: keyof Control, args: unknown): unknown {
  const confine = createConfiners(user, whole)[name] as ((args: unknown) => unknown) | undefined
  if (confine === undefined)
    throw new SwarmError('PermissionDenied', `${user.id} needs the role admin for this`)
  return confine(args)
}

function createConfiners(user: User, whole: View): Confiners {
  const view = restrictedView(user, whole)
  const buildScope = (kind: SpecKind, spec: SecretSpec | ServiceSpec, declared = new Set<string>()) => ({
    view,
    stack: mustDeploy(user, kind, spec.Name ?? '', getStackName({ spec })),
    declared,
  })
  const isNew = (kind: SpecKind, { Name = '' }) => view[`${kind}s`].countBy('name', Name.toLowerCase()) === 0
  const checkSpec = <S extends NetworkSpec | SecretSpec | ServiceSpec>(kind: SpecKind, spec: S) => {
    mustAllowSpec(user, buildScope(kind, spec), kind, spec, isNew(kind, spec))
    return spec
  }
  const admitService = (sent: ServiceSpec) =>
    checkSpec('service', withoutAutomaticNames(confined(sent), buildScope('service', sent)))
  /** Returns the ID of a service, or throws if the user may not change it. */
  const ownServiceId = (ref: string) => {
    const { id, spec } = findService(view, ref)
    mustOwnService(user, view, spec)
    return id
  }
  const mustBeNamed = (stacks: readonly string[], field: string, names: readonly string[] = []) => {
    const name = names.find((name) => !stacks.some((stack) => isNamedAfter(stack, name)))
    if (name !== undefined)
      throw refusalError(user.id, {
        kind: 'service',
        name,
        field,
        text: 'it is not part of the stack. Remove it',
      })
  }
  return {
    createService: (args) => ({ ...args, spec: admitService(args.spec) }),
    updateService: (args) => ({ ...args, id: ownServiceId(args.id), spec: admitService(args.spec) }),
    rollbackService(args) {
      mustBeNamed(user.stacks, 'leaveData', args.leaveData)
      return { ...args, id: ownServiceId(args.id) }
    },
    runJob: (args) => ({ ...args, id: ownServiceId(args.id) }),
    operateService: (args) => ({ ...args, id: ownServiceId(args.id) }),
    operateStack(args) {
      // Check ownership here. A restart changes only tasks, so the leader's check of changed services would not run.
      const stack = mustDeploy(user, 'stack', args.name, args.name)
      for (const { spec } of view.services.by('stack', stack)) mustOwnService(user, view, spec)
      return args
    },
    removeStack: (args) => ({ ...args, name: mustDeploy(user, 'stack', args.name, args.name) }),
    createStackCopy(args) {
      const { name, original, isSealed, restores } = args
      mustCopy(user, name, { original, isSealed, ...(restores.length === 0 && { isEmpty: true }) })
      return args
    },
    removeService: (args) => ({ ...args, id: ownServiceId(args.id) }),
    createNetwork: ({ spec }) => ({ spec: checkSpec('network', spec) }),
    removeNetwork: (args) => ({ ...args, id: findNetwork(view, args.id).id }),
    createSecret: ({ spec }) => ({ spec: checkSpec('secret', spec) }),
    updateSecret: (args) => ({ ...args, id: findSecret(view, args.id).id }),
    removeSecret: (args) => ({ ...args, id: findSecret(view, args.id).id }),
    createConfig: ({ spec }) => ({ spec: checkSpec('config', spec) }),
    updateConfig: (args) => ({ ...args, id: findConfig(view, args.id).id }),
    removeConfig: (args) => ({ ...args, id: findConfig(view, args.id).id }),
    uploadImage(args) {
      mustUpload(user, args.stack)
      return args
    },
    changeVariables: (args) => ({ ...args, stack: mustDeploy(user, 'stack', args.stack, args.stack) }),
    // No route of the API leads to these. The leader checks that the login is the user's.
    registerPasskey: (args) => args,
    signIn: (args) => args,
    signOut: (args) => args,
    deployStack(args) {
      const { name, stack, leaveData, asCopy } = args
      // A planned copy is not yet among the user's stacks. The leader checks that its name is free.
      const original = asCopy?.original
      if (asCopy === undefined) mustDeploy(user, 'stack', name, name)
      else mustCopy(user, name, asCopy)
      checkSize(stack)
      mustBeNamed([name], 'leaveData', leaveData)
      if (stack.originals !== undefined) {
        const text = 'it mounts files of a host. Remove it'
        throw refusalError(user.id, { kind: 'stack', name, field: 'originals', text })
      }
      const related = stack.dependencies.flatMap(({ serviceName, dependsOn }) => [serviceName, dependsOn])
      mustBeNamed([name], 'dependencies', related)

      // A service may refer to the objects that the same deployment creates.
      const kinds = ['network', 'secret', 'config'] as const
      const declared = new Set(
        kinds.flatMap((kind) => stack[`${kind}s`].map(({ Name }) => `${kind} ${Name}`)),
      )
      const scopeOf = (kind: SpecKind, spec: SecretSpec | ServiceSpec) =>
        original === undefined ? buildScope(kind, spec, declared) : { view, stack: name, original, declared }
      const confine = (sent: ServiceSpec) => withoutAutomaticNames(confined(sent), scopeOf('service', sent))
      const services = stack.services.map((sent) => {
        const existing = findAdministratorsService(whole, name, sent)
        if (existing === undefined) return { spec: confine(sent), tolerated: [] }
        const spec = existing.isConfined ? confine(sent) : sent
        return { spec, tolerated: existing.reasons }
      })

      const violations: SpecViolation[] = []
      const judge = (kind: SpecKind, spec: SecretSpec | ServiceSpec, tolerated: readonly string[] = []) => {
        if (violations.length >= maxViolations) return
        const scope = scopeOf(kind, spec)
        for (const violation of findViolations(scope, kind, spec, isNew(kind, spec))) {
          if (!tolerated.includes(violation.reason)) violations.push(violation)
        }
      }
      for (const kind of kinds) for (const spec of stack[`${kind}s`]) judge(kind, spec)
      // The spec of an administrator's service still has the DNS names that clients add automatically. Judge the spec
      // without them, as `findStoredViolations` does.
      for (const { spec, tolerated } of services)
        judge('service', withoutAutomaticNames(spec, scopeOf('service', spec)), tolerated)
      mustHaveNoViolation(user, name, violations)
      return { ...args, stack: { ...stack, services: services.map(({ spec }) => spec) } }
    },
  }
}

/**
 * Finds the stack's service with this name, if it has settings that only an administrator may set, such as a bind
 * mount. A deployer's Compose file may still contain that service, so these violations are tolerated here. The leader
 * refuses the deployment if it changes the service's spec in any way.
 */
function findAdministratorsService(view: View, stack: string, { Name }: ServiceSpec) {
  const { spec } = view.services.by('stack', stack).find((service) => service.spec.Name === Name) ?? {}
  const violations = spec === undefined ? [] : findStoredViolations({ view, stack }, spec)
  if (violations.length === 0) return undefined
  return {
    reasons: violations.map(({ reason }) => reason),
    isConfined: spec?.Labels?.[confinedLabel] !== undefined,
  }
}

/**
 * Limits the size of a deployer's stack, because one transaction validates all of it and compares its objects in pairs.
 * @throws {SwarmError} InvalidArgument if that could block the leader.
 */
function checkSize({ services, networks, secrets, configs, dependencies, dataNodes = [] }: StackSpec): void {
  const json = JSON.stringify(services)
  const sizes = [
    ['services', services.length, 200],
    ['networks', networks.length, 200],
    ['secrets and configs', secrets.length + configs.length, 1000],
    ['dependencies', dependencies.length, 1000],
    ['dataNodes', dataNodes.length, 1000],
    ['characters in its services', json.length, 2 ** 20],
    ['placeholders', json.split('{{').length - 1, 5000],
  ] as const
  for (const [what, size, most] of sizes)
    if (size > most)
      throw badRequest(
        `the stack has ${size} ${what}, but a deployer may send ${most}: split it into several stacks`,
      )
}
