import { type SystemImage } from '../../model/images/system-images.js'
import { argv, inline, type Argv } from '../../model/text/shell.js'

/** Updates the programs whose images Skep follows. */
export const updateCommand = argv('skep host upgrade --images')

/** Says that a version of a program has known vulnerabilities. */
export const unsafeText = ({ name, oldestSafe }: SystemImage, version: string, command: Argv) =>
  `${name} ${version}, which lacks the security fixes of ${oldestSafe}: run ${inline(command)}`
