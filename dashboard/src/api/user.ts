import { call } from './http.js'
import type { User } from './types.js'

// The page reports the cause of a failure when its other calls fail too. The daemon enforces the real role.
export const user = await call('GET /skep/v1/whoami').catch((): User => ({
  name: '',
  role: 'admin',
  stacks: [],
}))

export const isAdministrator = user.role === 'admin'
export const isViewer = user.role === 'view'
