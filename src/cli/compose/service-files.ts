import { lookupIn, parseEnvFile, parseRawEnvFile, type Environment } from './env-file.js'
import type { ServiceModel } from './model.js'

/**
 * Loads a service's `env_file` and `label_file`. The service's own `environment` and `labels` take precedence.
 * @param read returns the text of a file, or undefined if it does not exist.
 * @throws {Error} if a required file is missing.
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
