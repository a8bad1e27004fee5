import { logOptions } from '../../../src/env/log.js'

/** Returns the fields of a log line as the daemon writes them. */
export function written(fields: object): object {
  return 'err' in fields ? { ...fields, err: logOptions.serializers.err(fields.err) } : fields
}
