import type { Files } from '../../../env/io.js'
import { normalArchitecture } from '../../../model/placement/platform.js'
import type { ImageInspect } from '../../../client/responses.js'
import { TaskError, type Dependencies } from '../interface.js'

/** For each architecture of images: the processors that run it, as kernels name them, and the names of its emulators. */
const architectures = new Map([
  ['amd64', { native: /^amd64/, emulator: /x86_64|rosetta|FEX|box64/ }],
  ['386', { native: /^(amd64|i?[3-6]86)/, emulator: /i386|x86$/ }],
  ['arm64', { native: /^arm64/, emulator: /aarch64/ }],
  ['arm', { native: /^arm/, emulator: /arm$/ }],
  ['ppc64le', { native: /^ppc64le/, emulator: /ppc64le/ }],
  ['riscv64', { native: /^riscv64/, emulator: /riscv64/ }],
  ['s390x', { native: /^s390x/, emulator: /s390x/ }],
])

/** The kernel lists its emulators here. */
const binfmtDirectory = '/proc/sys/fs/binfmt_misc'

/**
 * Refuses an image that the node cannot execute. Engines pull and create such an image with only a warning, and the
 * container then exits with "exec format error".
 * @throws {TaskError}
 */
export function checkPlatform(
  files: Pick<Files, 'list'>,
  name: string,
  image: Pick<ImageInspect, 'Architecture'> | undefined,
  node: Pick<Dependencies['node'], 'platform'>,
): void {
  const wanted = normalArchitecture(image?.Architecture ?? '')
  const own = normalArchitecture(node.platform.Architecture)
  const known = architectures.get(wanted)
  if (known === undefined || own === '' || known.native.test(own)) return
  // Outside Linux, the engine runs in a virtual machine whose emulators skepd cannot see.
  if (process.platform !== 'linux' || files.list(binfmtDirectory).some((entry) => known.emulator.test(entry)))
    return
  throw new TaskError(
    `image ${name} is built for the architecture ${wanted}, but this node has ${own}: build it with --platform linux/${own}`,
  )
}
