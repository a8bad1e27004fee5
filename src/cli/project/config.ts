import { writeFileSync } from 'node:fs'
import { Command } from 'commander'
import type { ComposeModel } from '../../compose/model.js'
import { withoutUnused } from '../../compose/references.js'
import { builtImageName } from '../compose/builds/builds.js'
import { yamlText } from '../compose/document.js'
import { readProject } from '../compose/project.js'
import { selectServices } from '../compose/select.js'
import { choiceOption } from '../flags.js'
import { printUnwrapped } from '../output.js'

export const configCommand = new Command('config')
  .summary('Print a Compose project as Skep reads it')
  .description('Merges the files, fills in the variables, and prints the result. It needs no swarm.')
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
  .action((named, flags) => {
    const { model: whole, inactive, environment } = readProject(named)
    const keys = selectServices(whole, named, true)
    const services = Object.entries(whole.services).filter(([key]) => keys.includes(key))
    const model = withoutUnused({ ...whole, services: Object.fromEntries(services) })
    const profiles = Object.values({ ...whole.services, ...inactive }).flatMap(
      (service) => service.profiles ?? [],
    )
    const list =
      (flags.services && keys) ??
      (flags.images && services.map(([key, { image }]) => image || builtImageName(model, key))) ??
      (flags.volumes && Object.keys(model.volumes)) ??
      (flags.networks && Object.keys(model.networks)) ??
      (flags.profiles && [...new Set(profiles)].sort()) ??
      (flags.environment && Object.entries(environment).map((pair) => pair.join('=')))
    if (list !== undefined) for (const line of list) printUnwrapped(`${line}\n`)
    else if (flags.quiet) return
    else if (flags.output === undefined) printUnwrapped(fileText(model, flags.format))
    else writeFileSync(flags.output, fileText(model, flags.format))
  })

/** Returns a Compose file for the model. As with Compose, it has no value of a secret that comes from a variable. */
function fileText(model: ComposeModel, format: 'yaml' | 'json'): string {
  function written(this: object, key: string, value: unknown): unknown {
    const isLoaders =
      key === 'x-origin' || key === 'x-directory' || (key === 'content' && 'environment' in this)
    return isLoaders ? undefined : value
  }
  const json = JSON.stringify(model, written, 2).replaceAll('$', () => '$$')
  return format === 'json' ? `${json}\n` : yamlText(JSON.parse(json))
}
