import { at, type Examples } from './example.js'
import { aMove } from './skep.js'

const anOperation = {
  id: aMove.id,
  kind: 'move',
  subject: 'db_data',
  state: 'running',
  step: 'copying',
  message: 'Copying and verifying',
  doneBytes: aMove.copiedBytes,
  totalBytes: aMove.totalBytes,
  warnings: [],
  childIds: [],
  updatedAt: at('09:30:12'),
}
const cancelled = { state: 'undone', step: 'ended', message: 'The data stays on node-1: it was cancelled' }

export const operationExamples: Examples = {
  OperationList: { response: { operations: [anOperation] } },
  OperationInspect: { id: aMove.id, query: { wait: true, timeoutSeconds: 1 }, response: anOperation },
  OperationCancel: { id: aMove.id, response: { ...anOperation, ...cancelled } },
}
