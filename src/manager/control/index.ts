export type { ControlContext } from './context.js'
export { createControl } from './control.js'
export type { Control } from './interface.js'
export { findNode, findSecret, findService, findTask } from './lookup.js'
