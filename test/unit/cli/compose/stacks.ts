import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../../../../src/model/spec/index.js'

/** Compose files that `docker stack deploy` can read, too, a folder each. */
export const stacksFolder = 'test/unit/cli/compose/stacks'
/** What it sends for them: `recordings/stacks/NAME.json`. */
export const stackRecordingsFolder = 'test/unit/cli/compose/recordings/stacks'

/** Bodies of the requests that create something. */
export interface StackRecording {
  readonly networks: readonly NetworkSpec[]
  readonly secrets: readonly SecretSpec[]
  readonly configs: readonly ConfigSpec[]
  readonly services: readonly ServiceSpec[]
}
