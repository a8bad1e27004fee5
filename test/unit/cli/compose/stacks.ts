import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../../../../src/model/spec/index.js'

/** Test projects that `docker stack deploy` can also read, one per directory. */
export const stacksDirectory = 'test/unit/cli/compose/stacks'
/** The requests that `docker stack deploy` sends for each test stack, in `NAME.json`. */
export const stackRecordingsDirectory = 'test/unit/cli/compose/recordings/stacks'

/** Bodies of the requests that create something. */
export interface StackRecording {
  readonly networks: readonly NetworkSpec[]
  readonly secrets: readonly SecretSpec[]
  readonly configs: readonly ConfigSpec[]
  readonly services: readonly ServiceSpec[]
}
