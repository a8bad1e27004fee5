export { Agent, type AgentOptions } from './agent.js'
export { simulatedNetwork, type NetworkConsumer } from './network-tables.js'
export type { StoredTask, TaskStorage } from './task-database.js'
export { doctorPath, EngineProxy } from './engine-proxy.js'
