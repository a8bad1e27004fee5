export { memberRemovedText, PeerClose, type PeerConnection } from './connection.js'
export type { Dial } from './dialing.js'
export { PeerTransport } from './peer-transport.js'
export { findPeerRefusal } from './peer-identity.js'
