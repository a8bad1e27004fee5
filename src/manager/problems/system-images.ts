// Texts for the warnings about system images: the images that Skep runs for its own features, such as the HTTP proxy.
import { type SystemImage } from '../../model/images/system-images.js'
import { argv, quoteCommand, type Argv } from '../../model/text/shell.js'

/** The command that updates the system images. */
export const updateCommand = argv('skep host upgrade --images')

/** Says that a version of a system image has known vulnerabilities, and which command updates it. */
export const describeUnsafeVersion = ({ name, oldestSafe }: SystemImage, version: string, command: Argv) =>
  `${name} ${version}, which lacks the security fixes of ${oldestSafe}: run ${quoteCommand(command)}`
