/** Why an engine could not look up an image in its registry. */
export interface RegistryFailure {
  /** The engine's message. */
  readonly failure: string
  /**
   * - `missing`: the registry has no such tag or digest.
   * - `denied`: the registry wants another login. Most registries also respond this way if the repository does not
   *   exist.
   * - `unanswered`: the registry or the engine is down, or has given no verdict.
   * - `unsupported`: the engine can only pull an image, and cannot look it up. Podman is such an engine.
   */
  readonly kind: 'missing' | 'denied' | 'unanswered' | 'unsupported'
}

const denied =
  /denied:|access\b.* denied|unauthorized|no basic auth|authentication required|authorization failed|403 Forbidden/i
const missing =
  /(manifest|name) unknown|no such manifest|(manifest|artifact|repository) .*not found|: not found$/

/** Classifies an engine's message. The HTTP status is of no use, because engines report some refusals as HTTP 500. */
export function registryFailure(message: string): RegistryFailure {
  const failure = message.replace(/\s+/g, ' ').trim()
  return { failure, kind: denied.test(failure) ? 'denied' : missing.test(failure) ? 'missing' : 'unanswered' }
}
