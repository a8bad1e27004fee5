export { Allocator, allocatorLoop } from './allocator.js'
