import { call } from './http.js'
import type { User } from './types.js'

// If this call fails, assume an administrator. That grants nothing, because the daemon enforces the real role, and the
// page shows the error when its other calls fail too.
export const user = await call('GET /skep/v1/whoami').catch((): User => ({
  name: '',
  role: 'admin',
  stacks: [],
}))

export const isAdministrator = user.role === 'admin'
export const isViewer = user.role === 'view'
