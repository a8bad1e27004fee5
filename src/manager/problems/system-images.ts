import { type SystemImage } from '../../model/images/system-images.js'
import { argv, inline, type Argv } from '../../model/text/shell.js'

/** Updates the images that Skep runs for itself, such as the proxy. */
export const updateCommand = argv('skep host upgrade --images')

/** Says that a version of such an image has known vulnerabilities. */
export const unsafeText = ({ name, oldestSafe }: SystemImage, version: string, command: Argv) =>
  `${name} ${version}, which lacks the security fixes of ${oldestSafe}: run ${inline(command)}`
