import { lookupIn, parseEnvFile, parseRawEnvFile, type Environment } from './env-file.js'
import type { ServiceModel } from './model.js'

/**
 * Puts what `env_file` and `label_file` name below the service's own variables and labels.
 * @param read gives the text of a file, if there is one.
 * @throws {Error} for a file that is missing, unless it may be.
 */
export function readServiceFiles(
  service: ServiceModel,
  environment: Environment,
  read: (path: string) => string | undefined,
): ServiceModel {
  const { env_file: envFiles = [], label_file: labelFiles = [], ...others } = service
  const { environment: own = {}, labels: ownLabels = {} } = service
  const existing = (path: string): string => {
    const text = read(path)
    if (text === undefined) throw new Error(`cannot find ${path}`)
    return text
  }
  const [ofProject, ofService] = [lookupIn(environment), lookupIn(own)]
  const lookup = (name: string) => ofProject(name) ?? ofService(name)
  const variables = envFiles.reduce<Environment>((earlier, { path, format, required }) => {
    if (!required && read(path) === undefined) return earlier
    const parse = format === 'raw' ? parseRawEnvFile : parseEnvFile
    return parse(existing(path), lookup, earlier)
  }, {})
  const labels = labelFiles.reduce<Environment>(
    (earlier, path) => parseEnvFile(existing(path), () => undefined, earlier),
    {},
  )
  return { ...others, environment: { ...variables, ...own }, labels: { ...labels, ...ownLabels } }
}
