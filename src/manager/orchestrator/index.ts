export { predictSpecEffect, planRetry } from './deployment.js'
export { isTaskDirty } from './dirty.js'
export {
  isSettled,
  serviceState,
  listSlots,
  slotStates,
  shownState,
  unknownState,
  type ServiceState,
} from './status/service-state.js'
export { slotFacts, waitingReason, type SlotState } from './status/slot-state.js'
export { hasGivenUp } from './status/stage.js'
