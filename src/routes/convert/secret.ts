import { memoize } from '../../env/memoize.js'
import type { Config, Secret } from '../../model/objects.js'
import { canonicalize, ConfigSpecSchema, SecretSpecSchema } from '../../model/spec/index.js'
import { stringifyExact } from './json.js'
import { toMetaFields } from './meta.js'

/** Encodes a secret as Docker's JSON. The result never contains the secret's data. */
export const encodeSecret = memoize((secret: Secret) => {
  const { Data: _data, ...spec } = canonicalize(SecretSpecSchema, secret.spec)
  return Buffer.from(stringifyExact({ ...toMetaFields(secret), Spec: spec }))
})

/** Encodes a config as Docker's JSON, including its data. */
export const encodeConfig = memoize((config: Config) =>
  Buffer.from(stringifyExact({ ...toMetaFields(config), Spec: canonicalize(ConfigSpecSchema, config.spec) })),
)
