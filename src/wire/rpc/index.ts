export {
  defineCall,
  defineNodeCall,
  kilobytes,
  megabytes,
  type Call,
  type Caller,
  type Origin,
} from './call.js'
export {
  CallClient,
  untrustedPeer,
  type CallOptions,
  type Callee,
  type CalleeOf,
  type CallPeer,
} from './client.js'
export { CallServer, handle, handleStream, type CallContext, type Handler, type Sender } from './server.js'
