import { confined, isNamedAfter, refusalError } from '../../model/access.js'
import { SwarmError } from '../../model/errors.js'
import type { User } from '../../model/objects.js'
import type { NetworkSpec, SecretSpec, ServiceSpec } from '../../model/spec/index.js'
import { stackOf } from '../../model/stack.js'
import type { View } from '../../store/store.js'
import type { Control } from '../control/interface.js'
import { findConfig, findNetwork, findSecret, findService } from '../control/lookup.js'
import {
  mustAllowSpec,
  mustDeploy,
  mustHaveNoObjection,
  mustOwnService,
  objectionsTo,
  type SpecKind,
  type SpecObjection,
} from './admission.js'
import { maxObjections } from './rule.js'
import { withoutAutomaticNames } from './spec-rules.js'

type Args<Name extends keyof Control> = Parameters<Control[Name]>[0]
type Confiners = { readonly [Name in keyof Control]?: (args: Args<Name>) => Args<Name> }

/**
 * Prepares a deployer's write on the manager that receives it. It resolves names among the objects that the user sees,
 * and refuses a spec before anything looks up what the spec names. So no error tells what other stacks have. The leader
 * has the last word, in `changes.ts`.
 * @param view the user's restricted view.
 * @throws {SwarmError} PermissionDenied, also for a write that is not listed here; NotFound.
 */
export function confineRequest(user: User, view: View, name: keyof Control, args: unknown): unknown {
  const confine = confinersOf(user, view)[name] as ((args: unknown) => unknown) | undefined
  if (confine === undefined)
    throw new SwarmError('PermissionDenied', `${user.id} needs the role admin for this`)
  return confine(args)
}

function confinersOf(user: User, view: View): Confiners {
  const scopeOf = (kind: SpecKind, spec: SecretSpec | ServiceSpec, declared = new Set<string>()) => ({
    view,
    stack: mustDeploy(user, kind, spec.Name ?? '', stackOf({ spec })),
    declared,
  })
  const isNew = (kind: SpecKind, { Name = '' }) => view[`${kind}s`].countBy('name', Name.toLowerCase()) === 0
  const checked = <S extends NetworkSpec | SecretSpec | ServiceSpec>(kind: SpecKind, spec: S) => {
    mustAllowSpec(user, scopeOf(kind, spec), kind, spec, isNew(kind, spec))
    return spec
  }
  const prepared = (sent: ServiceSpec, declared?: Set<string>) =>
    withoutAutomaticNames(confined(sent), scopeOf('service', sent, declared))
  const service = (sent: ServiceSpec) => checked('service', prepared(sent))
  const ownServiceId = (ref: string) => {
    const { id, spec } = findService(view, ref)
    mustOwnService(user, view, spec)
    return id
  }
  const mustBeNamed = (stacks: readonly string[], field: string, names: readonly string[] = []) => {
    const name = names.find((one) => !stacks.some((stack) => isNamedAfter(stack, one)))
    if (name !== undefined)
      throw refusalError(user.id, {
        kind: 'service',
        name,
        field,
        text: 'it is not part of the stack. Remove it',
      })
  }
  return {
    createService: (args) => ({ ...args, spec: service(args.spec) }),
    updateService: (args) => ({ ...args, id: ownServiceId(args.id), spec: service(args.spec) }),
    rollbackService(args) {
      mustBeNamed(user.stacks, 'leaveData', args.leaveData)
      return { ...args, id: ownServiceId(args.id) }
    },
    runJob: (args) => ({ ...args, id: ownServiceId(args.id) }),
    operateService: (args) => ({ ...args, id: ownServiceId(args.id) }),
    operateStack(args) {
      // A restart changes only tasks, so the leader's check would not see whose services they are.
      for (const { id } of view.services.by('stack', mustDeploy(user, 'stack', args.name, args.name)))
        ownServiceId(id)
      return args
    },
    removeStack: (args) => ({ ...args, name: mustDeploy(user, 'stack', args.name, args.name) }),
    removeService: ({ id }) => ({ id: ownServiceId(id) }),
    createNetwork: ({ spec }) => ({ spec: checked('network', spec) }),
    removeNetwork: ({ id }) => ({ id: findNetwork(view, id).id }),
    createSecret: ({ spec }) => ({ spec: checked('secret', spec) }),
    updateSecret: (args) => ({ ...args, id: findSecret(view, args.id).id }),
    removeSecret: ({ id }) => ({ id: findSecret(view, id).id }),
    createConfig: ({ spec }) => ({ spec: checked('config', spec) }),
    updateConfig: (args) => ({ ...args, id: findConfig(view, args.id).id }),
    removeConfig: ({ id }) => ({ id: findConfig(view, id).id }),
    uploadImage: (args) => ({ ...args, stack: mustDeploy(user, 'stack', args.stack, args.stack) }),
    deployStack(args) {
      const { name, stack, leaveData } = args
      mustDeploy(user, 'stack', name, name)
      mustBeNamed([name], 'leaveData', leaveData)
      const related = stack.dependencies.flatMap(({ serviceName, dependsOn }) => [serviceName, dependsOn])
      mustBeNamed([name], 'dependencies', related)
      const kinds = ['network', 'secret', 'config'] as const
      const declared = new Set(
        kinds.flatMap((kind) => stack[`${kind}s`].map(({ Name }) => `${kind} ${Name}`)),
      )
      const wanted = { ...stack, services: stack.services.map((spec) => prepared(spec, declared)) }
      const objections: SpecObjection[] = []
      for (const kind of [...kinds, 'service'] as const)
        for (const spec of wanted[`${kind}s`])
          if (objections.length < maxObjections)
            objections.push(...objectionsTo(scopeOf(kind, spec, declared), kind, spec, isNew(kind, spec)))
      mustHaveNoObjection(user, name, objections)
      return { ...args, stack: wanted }
    },
  }
}
