import { isDeepStrictEqual } from 'node:util'
import { expandStoredVariables } from '../../../compose/stored-variables.js'
import { ownValue } from '../../../env/own.js'
import { originsFeature, requireFeature } from '../../../model/cluster/cluster-version.js'
import { badRequest, notFound } from '../../../model/errors.js'
import { formatLimit, limits } from '../../../model/limits.js'
import { selectsProject } from '../../../model/stacks/variables.js'
import type { WriteArgs } from '../../../manager/control/interface.js'
import { listDeployments } from '../../../manager/policy/deployments.js'
import { listTexts } from '../../../manager/policy/spec-texts.js'
import { listExpandedVariables, withTemplate } from '../../../manager/policy/stored-values.js'
import { listVariables } from '../../../manager/policy/variables.js'
import type { Tx } from '../../../store/store.js'

/** As many as a stack's history has deployments. */
const maxFormerValues = 10

/** Implements `Control.changeVariables`. */
export function changeVariables(tx: Tx, args: WriteArgs<'changeVariables'>): void {
  const { stack, set, templates = [], remove } = args
  if (!/^[a-zA-Z\d][\w.-]{0,62}$/.test(stack))
    throw badRequest(`invalid stack name "${stack}": use letters, digits, - and _`)
  if (templates.length > 0) requireFeature(tx, originsFeature)
  const before = new Map(listExpandedVariables(tx, stack).map(({ name, value }) => [name, value]))

  for (const name of new Set(remove)) {
    const id = `${stack}/${name}`
    if (tx.variables.get(id) === undefined)
      throw notFound('variable', name, `stack ${stack} has not stored a variable ${name}`)
    tx.remove('variables', id)
  }
  const templateNames = new Set(templates)
  for (const [name, value] of Object.entries(set)) {
    checkVariable(name, value)
    const id = `${stack}/${name}`
    const old = tx.variables.get(id)
    const isTemplate = templateNames.has(name) || undefined
    if (old === undefined)
      tx.create('variables', { id, stack, name, value, formerValues: [], ...(isTemplate && { isTemplate }) })
    else if (old.value !== value || old.isTemplate !== isTemplate)
      tx.update('variables', id, { value, isTemplate })
  }

  checkSize(tx, stack)
  checkReferences(tx, stack, remove)
  updateFormerValues(tx, stack, before)
}

function checkVariable(name: string, value: string): void {
  // These are the names that an env file can have. The error does not quote another, because it may be a pasted value.
  if (!/^[\w.[\]-]{1,255}$/.test(name))
    throw badRequest("a variable's name is invalid: use up to 255 letters, digits and _.-[]")
  if (value.includes('\0'))
    throw badRequest(`variable ${name} has a NUL character, which no container can get: encode it`)
  if (selectsProject(name))
    throw badRequest(
      `${name} chooses the project, so the swarm cannot store it: keep it in your shell or in .env`,
    )
}

const countBytes = (texts: readonly string[]) => texts.reduce((sum, text) => sum + Buffer.byteLength(text), 0)

function checkSize(tx: Tx, stack: string): void {
  const stored = tx.variables.by('stack', stack)
  const sizes = [
    [limits.storedVariables, stored.length],
    [limits.storedVariableBytes, countBytes(stored.map(({ value }) => value))],
  ] as const
  for (const [limit, size] of sizes) {
    if (size > limit.max)
      throw badRequest(
        `the variables of ${stack} would exceed the limit of ${formatLimit(limit)}: remove some, or put large values into secrets`,
      )
  }
}

function checkReferences(tx: Tx, stack: string, removed: readonly string[]): void {
  const expansions = expandStoredVariables(listVariables(tx, stack).map(withTemplate))
  for (const [name, { failure, isInvalid, unset }] of expansions) {
    if (isInvalid) throw badRequest(`variable ${name} cannot be stored, because ${failure}: change its value`)
    const needed = unset.find((variable) => variable.use !== 'guarded' && removed.includes(variable.name))
    if (needed !== undefined)
      throw badRequest(`variable ${name} refers to ${needed.name}: change or remove ${name} too`)
  }
}

/**
 * Keeps a replaced value only while the history has it in a deployment that did not record it, such as one from before
 * the import. Former values get only the room that the current ones leave.
 * @param before the values before this change.
 */
function updateFormerValues(tx: Tx, stack: string, before: ReadonlyMap<string, string>): void {
  const history = listDeployments(tx, stack).map(({ services, storedValues = {} }) => {
    const texts = services.flatMap((spec) => [...listTexts(tx, spec).values()].map(({ text }) => text))
    return { storedValues, text: [...new Set(texts)].join('\0') }
  })
  const isNeeded = (name: string, value: string) =>
    history.some(({ storedValues, text }) => ownValue(storedValues, name) !== value && text.includes(value))

  const own = listExpandedVariables(tx, stack).filter((variable) => variable.stack === stack)
  let room = limits.storedVariableBytes.max - countBytes(own.map(({ value }) => value))
  for (const { id, name, value, formerValues } of own) {
    const candidates = [...new Set([before.get(name) ?? value, ...formerValues])]
    const kept: string[] = []
    for (const former of candidates.filter((one) => one !== value).slice(0, maxFormerValues)) {
      const bytes = Buffer.byteLength(former)
      if (bytes > room || !isNeeded(name, former)) continue
      room -= bytes
      kept.push(former)
    }
    if (!isDeepStrictEqual(kept, formerValues)) tx.update('variables', id, { formerValues: kept })
  }
}
