import type { ConfigSpec, SecretSpec, WithName } from '../spec/index.js'
import type { Meta } from './meta.js'

export interface Secret extends Meta {
  readonly spec: WithName<SecretSpec>
  /**
   * Set once this secret has been replaced. Updating a secret's data creates a new secret, which takes over the name.
   * Only the full ID still finds the retired secret. It is kept while a service or a rollback needs it.
   */
  readonly isRetired?: true
}

export interface Config extends Meta {
  readonly spec: WithName<ConfigSpec>
  /** See `Secret.isRetired`. */
  readonly isRetired?: true
}
