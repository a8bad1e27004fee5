import { containerOperations } from './container-operations.js'
import { containerStreamOperations } from './container-streams.js'
import { diskUsageOperations } from './disk-usage.js'
import { execOperations } from './exec-operations.js'
import { imageOperations } from './image-operations.js'

/**
 * The engine's operations, for the OpenAPI document only; `../../engine.ts` passes the requests through. The list
 * covers the operations that clients commonly need, not the whole engine API.
 */
export const engineOperations = {
  ...containerOperations,
  ...containerStreamOperations,
  ...execOperations,
  ...imageOperations,
  ...diskUsageOperations,
}
