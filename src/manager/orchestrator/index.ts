export { predictSpecEffect, planRetry } from './deployment.js'
export { isTaskDirty } from './dirty.js'
export {
  isSettled,
  computeServiceState,
  listSlots,
  listSlotStates,
  getDisplayedState,
  unknownState,
  type ServiceState,
} from './status/service-state.js'
export { collectSlotFacts, explainWaiting, type SlotState } from './status/slot-state.js'
export { hasGivenUp } from './status/stage.js'
