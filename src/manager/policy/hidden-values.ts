// Chooses the stored values to hide in what users see of a service.
import { getOrInsert } from '../../env/maps.js'
import { memoize } from '../../env/memoize.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { distinctLength } from '../../model/stacks/variables.js'
import { hideValues, isUnmistakable } from '../../model/text/hide-values.js'
import type { View } from '../../store/store.js'
import { listDeployments } from './deployments.js'
import { editTexts } from './spec-texts.js'
import { listKnownValues } from './stored-values.js'

export interface HiddenValues {
  /** For commands, labels and other free text. */
  readonly inTexts: readonly string[]
  /** For fields such as the image, where `1` or `postgres` is rarely the value of a variable. */
  readonly elsewhere: readonly string[]
}

/** A status asks for each service and task, so the results are kept until one of the two tables changes. */
const getCache = memoize((_variables: object, _deployments: object) => ({
  byStack: new Map<string, ReturnType<typeof listKnownValues>>(),
  byService: new Map<string, HiddenValues>(),
}))

export function listHiddenValues(view: View, stack: string | undefined, serviceName = ''): HiddenValues {
  if (stack === undefined) return { inTexts: [], elsewhere: [] }
  const { byStack, byService } = getCache(view.variables.list(), view.deployments.list())
  const known = getOrInsert(byStack, stack, () => listKnownValues(view, stack))
  if (known.size === 0) return { inTexts: [], elsewhere: [] }
  return getOrInsert(byService, `${stack}/${serviceName}`, () =>
    chooseValues(view, stack, serviceName, known),
  )
}

function chooseValues(
  view: View,
  stack: string,
  serviceName: string,
  known: ReturnType<typeof listKnownValues>,
): HiddenValues {
  const records = listDeployments(view, stack)
    .flatMap(({ serviceVariables = [] }) => serviceVariables)
    .filter((record) => record.serviceName === serviceName)
  const groups = records.flatMap((record) => record.groups).filter(({ envFile }) => envFile === undefined)
  const named = new Set(groups.flatMap(({ names }) => names))

  const inTexts: string[] = []
  const elsewhere: string[] = []
  for (const [name, values] of known) {
    const mayBeUsed = named.has(name) || records.length === 0
    for (const value of values) {
      const isLong = value.length >= distinctLength
      if (isLong || mayBeUsed) inTexts.push(value)
      if (isUnmistakable(value) || (isLong && named.has(name))) elsewhere.push(value)
    }
  }
  return { inTexts, elsewhere }
}

/** Hides the stored values in the commands and labels of a spec. The swarm's own labels stay, because code reads them. */
export function withoutStoredValues<S extends ServiceSpec>(view: View, spec: S): S {
  const { inTexts } = listHiddenValues(view, getStackName({ spec }), spec.Name)
  if (inTexts.length === 0) return spec
  return editTexts(spec, ({ place, text }) =>
    /^variable |label (skep|com\.docker)\./.test(place) ? text : hideValues(text, inTexts),
  )
}
