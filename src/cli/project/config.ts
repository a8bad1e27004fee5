import { writeFileSync } from 'node:fs'
import { Command } from 'commander'
import type { ComposeModel } from '../../compose/keys/types.js'
import { ComposeError } from '../../compose/positions.js'
import { withoutUnused } from '../../compose/references.js'
import { errorText } from '../../model/errors.js'
import { builtImageName } from '../compose/builds/builds.js'
import { yamlText } from '../compose/document.js'
import { locateHere, type ProjectSource } from '../compose/locate.js'
import { loadProject, withStoredVariables } from '../compose/project.js'
import { selectServices } from '../compose/select.js'
import { choiceOption, hostOption } from '../flags.js'
import { printUnwrapped } from '../output.js'
import { connect, knowsSwarm } from '../target.js'

export const configCommand = new Command('config')
  .summary('Print a Compose project as Skep reads it')
  .description(
    'Merges the files, fills in the variables, and prints the result. It needs a swarm only for the stored variables.',
  )
  .argument('[SERVICE...]')
  .option('-q, --quiet', 'Only check the files', false)
  .option('-o, --output <FILE>', 'Write the project to a file')
  .addOption(choiceOption('--format <yaml|json>', 'The format').default('yaml'))
  .option('--services', 'Only list the services')
  .option('--images', 'Only list the images')
  .option('--volumes', 'Only list the volumes')
  .option('--networks', 'Only list the networks')
  .option('--profiles', 'Only list the profiles')
  .option('--environment', 'Only list the variables')
  .addOption(hostOption())
  .action(async (named, flags) => {
    const { model: whole, inactive, environment, variables, warnings } = loadProject(await locate(named))
    for (const warning of warnings) console.error(`! ${warning}`)
    const keys = selectServices(whole, named, true)
    const services = Object.entries(whole.services).filter(([key]) => keys.includes(key))
    const model = withoutUnused({ ...whole, services: Object.fromEntries(services) })
    const profiles = Object.values({ ...whole.services, ...inactive }).flatMap(
      (service) => service.profiles ?? [],
    )

    let list: readonly string[] | undefined
    if (flags.services) list = keys
    else if (flags.images) list = services.map(([key, { image }]) => image || builtImageName(model, key))
    else if (flags.volumes) list = Object.keys(model.volumes)
    else if (flags.networks) list = Object.keys(model.networks)
    else if (flags.profiles) list = [...new Set(profiles)].sort()
    else if (flags.environment) list = Object.entries(environment).map((pair) => pair.join('='))
    if (list !== undefined) {
      for (const line of list) printUnwrapped(`${line}\n`)
      return
    }

    for (const key of keys) variables.checkUnset(key)
    if (flags.quiet) return
    const text = formatComposeFile(model, flags.format)
    if (flags.output === undefined) printUnwrapped(text)
    else writeFileSync(flags.output, text)
  })

/** Finds the project, with its stored variables if a swarm answers. Users also check their files without one. */
async function locate(named: readonly string[]): Promise<ProjectSource> {
  const source = { ...locateHere(), named }
  if (!knowsSwarm()) return source
  try {
    return await withStoredVariables(connect(), source)
  } catch (error) {
    if (error instanceof ComposeError) throw error
    console.error(`! this lacks the stored variables, if the stack has any: ${errorText(error)}`)
    return source
  }
}

/** Prints a model as a Compose file. Like Compose, it omits the value of a secret that comes from a variable. */
function formatComposeFile(model: ComposeModel, format: 'yaml' | 'json'): string {
  function omitLoaderKeys(this: object, key: string, value: unknown): unknown {
    // Skep's loader has added these keys. They are not part of the user's project.
    if (key === 'x-origin' || key === 'x-directory') return undefined
    if (key === 'content' && 'environment' in this) return undefined
    return value
  }
  // Escape each `$`, so that the output is not interpolated a second time when it is loaded.
  // It works in pieces, because one replacement with millions of matches would fill the heap.
  const json = JSON.stringify(model, omitLoaderKeys, 2).replaceAll(/.{1,65536}/gs, (piece) =>
    piece.split('$').join('$$'),
  )
  return format === 'json' ? `${json}\n` : yamlText(JSON.parse(json))
}
