// The messages between skepd and the process that translates a Compose model (`src/deploy/translator-main.ts`).
import type { StoredVariable } from '../../model/stacks/variables.js'
import type { EngineRequest, EngineResponse } from '../../client/transport.js'
import type { ObjectPaths } from '../../compose/refusals.js'
import type { ServiceNote } from '../../compose/service-note.js'
import type { SwarmError } from '../../model/errors.js'

/** The first message that skepd sends to the process. */
export interface TranslationJob {
  readonly stack: string
  /** The request's body, unchecked. */
  readonly model: Buffer
  readonly options: {
    readonly dryRun: boolean
    readonly prune: boolean
    readonly pull: boolean
    readonly leaveData: readonly string[]
    readonly changeVariable: readonly string[]
  }
  /** The stack's stored variables. */
  readonly variables: readonly StoredVariable[]
  readonly isDeployer: boolean
  /** The values for `X-Registry-Auth`, by registry. */
  readonly logins: Readonly<Record<string, string>>
  /** Limits the size of the resulting specs, because a short model can expand to much more. */
  readonly limits: { readonly bytes: number; readonly values: number }
}

export interface Translation {
  /** A `StackSpec`, as JSON. */
  readonly specs: Buffer
  /** See `Deployment.model`. Undefined if it is too large to keep. */
  readonly model: string | undefined
  readonly paths: ObjectPaths
  readonly notes: readonly ServiceNote[]
  readonly warnings: readonly string[]
}

/** A request to the API, which skepd serves with the caller's rights. */
interface ApiQuestion extends Pick<EngineRequest, 'method' | 'path' | 'headers'> {
  readonly json: Buffer | undefined
}

/**
 * Asks skepd to pull and inspect an image. A user with the role `deploy` may not call the engine's image routes itself.
 */
export interface ImageQuestion {
  readonly image: string
  readonly login: string | undefined
}

export type TranslatorQuestion = ApiQuestion | ImageQuestion

/** A message from the process. It sends any number of questions, and then either its translation or a refusal. */
export type TranslatorMessage =
  | { readonly id: number; readonly question: TranslatorQuestion }
  | { readonly translation: Translation }
  | { readonly refusal: Pick<SwarmError, 'code' | 'message' | 'details'> }

/** skepd's response to the question with this `id`. */
export interface TranslatorResponse extends EngineResponse {
  readonly id: number
}
