export { cutText, maxAgentMessageBytes, maxLogMessageBytes, maxManagerMessageBytes, plain } from './bounds.js'
export {
  asksForLogs,
  checkDescription,
  decodeAgentMessage,
  decodeManagerMessage,
  encodeMessage,
} from './codec.js'
export { CloseCode, closeReason, type Connection } from './connection.js'
export { IssuedCertificateSchema, type IssuedCertificate } from './issued-certificate.js'
export { checkJsonWeight, jsonWeight, maxJsonWeight } from './json-weight.js'
export {
  decodeAgentLogFrame,
  decodeLogFrame,
  decodeLogStarts,
  encodeLogFrame,
  encodeLogStarts,
  logFrameHeader,
  LogStartsSchema,
  type LogFrame,
} from './log-frame.js'
export {
  LogOptionsSchema,
  logMessageBytes,
  maxLogErrors,
  maxStatusTextLength,
  maxUpdatesPerReport,
  type AgentMessage,
  type AssignmentChange,
  type AssignmentsMessage,
  type FileAssignment,
  type LogSubscribeMessage,
  type ManagerMessage,
  type SessionMessage,
  type SessionNode,
  type TunnelMessage,
} from './messages.js'
export {
  maxDataPathTextLength,
  maxDataPathWarnings,
  maxOtherAddrs,
  type NetworkChange,
  type NetworkTablesMessage,
} from './network-messages.js'
export {
  decodeRelayFrame,
  encodeRelayFrame,
  type LostNode,
  type RelayedPeer,
  type RelayFrame,
} from './relay-frame.js'
export { tunnelStream, withoutFrames } from './tunnel-stream.js'
export { wholeBuffer, webSocketConnection } from './web-socket-connection.js'
