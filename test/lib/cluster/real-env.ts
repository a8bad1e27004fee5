import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import { withSystemIo } from '../../../src/env/system-io.js'

/** This machine's clock, network and disk, without a log. */
export const realEnv = withSystemIo(systemEnv(silentLog))
