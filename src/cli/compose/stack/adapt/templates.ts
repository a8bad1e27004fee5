import { dummyTemplateContext, expandContainerSpec, TemplateError } from '../../../../model/template.js'
import { mapServices, type Adaptation } from '../report.js'

/** The start of an action that names a value of Swarm, or that escapes braces as files for Swarm must. */
const swarmAction = String.raw`\{\{(?:(?:(?!\}\}).)*?(?<![\w)])\.(?:Service|Node|Task)\b|\s*["\x60]\{\{)`
const anySwarmAction = new RegExp(swarmAction, 's')
const actionStart = new RegExp(`(${swarmAction})|\\{\\{`, 'gs')

/** A swarm expands `{{ }}` in variables, and Compose does not. Only Swarm's own templates stay templates. */
export const escapeTemplates: Adaptation = (model) =>
  mapServices(model, ({ environment = {}, ...service }) => ({
    ...service,
    environment: Object.fromEntries(
      Object.entries(environment).map(([name, value]) => [name, value === null ? null : escaped(value)]),
    ),
  }))

function escaped(text: string): string {
  // Actions such as `{{end}}` name nothing, but belong to the template around them.
  if (anySwarmAction.test(text) && isTemplate(text)) return text
  return text.replace(actionStart, (_, own: string | undefined) => own ?? '{{"{{"}}')
}

function isTemplate(text: string): boolean {
  try {
    expandContainerSpec({ Hostname: text }, dummyTemplateContext)
    return true
  } catch (error) {
    if (error instanceof TemplateError) return false
    throw error
  }
}
