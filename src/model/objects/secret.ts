import type { ConfigSpec, SecretSpec, WithName } from '../spec/index.js'
import type { Meta } from './meta.js'

export interface Secret extends Meta {
  readonly spec: WithName<SecretSpec>
  /**
   * Set once an update with other data has given the name to another object. Only the full ID still finds this one. It
   * stays while a service or a rollback needs it.
   */
  readonly isRetired?: true
}

export interface Config extends Meta {
  readonly spec: WithName<ConfigSpec>
  /** See `Secret.isRetired`. */
  readonly isRetired?: true
}
