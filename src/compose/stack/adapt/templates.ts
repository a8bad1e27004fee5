import { tryOr } from '../../../env/expected-errors.js'
import { mapValues } from '../../../env/own.js'
import {
  dummyTemplateContext,
  expandContainerSpec,
  secretAction,
  TemplateError,
} from '../../../model/services/template.js'
import { mapServices, type Adaptation } from '../report.js'

/**
 * Matches the start of a Go template that is meant for Swarm, and so must not be escaped. Such a template uses
 * `.Service`, `.Node`, `.Task` or a secret, or is already escaped, like `{{"{{"}}`.
 */
const swarmAction = String.raw`${secretAction.source}|\{\{(?:(?:(?!\}\}).)*?(?<![\w)])\.(?:Service|Node|Task)\b|\s*["\x60]\{\{)`
const anySwarmAction = new RegExp(swarmAction, 's')
const actionStart = new RegExp(`(${swarmAction})|\\{\\{`, 'gs')

/**
 * Escapes `{{` in environment variables, because a swarm expands templates and Compose does not. Swarm's own
 * placeholders, such as `{{.Task.Slot}}`, are left as they are.
 */
export const escapeTemplates: Adaptation = (model) =>
  mapServices(model, ({ environment = {}, ...service }) => ({
    ...service,
    environment: mapValues(environment, (value) => value && escapedVariable(value)),
  }))

export function escapedVariable(text: string): string {
  // Leave a valid Swarm template alone. It may contain parts such as `{{end}}`, and escaping those would break it.
  if (anySwarmAction.test(text) && isTemplate(text)) return text
  return text.replace(actionStart, (_, own: string | undefined) => own ?? '{{"{{"}}')
}

/** Makes a text plain, whatever templates it has. `escapedVariable` leaves the result as it is. */
export const escapeActions = (text: string): string => text.replaceAll('{{', '{{"{{"}}')

function isTemplate(text: string): boolean {
  const expand = () => expandContainerSpec({ Hostname: text }, dummyTemplateContext)
  return tryOr(undefined, expand, TemplateError) !== undefined
}
