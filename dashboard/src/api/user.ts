import { get } from './http.js'

const { role } = await get<{ readonly role: string }>('/skep/v1/whoami').catch(() => ({
  // The page reports the cause when its other calls fail too. The daemon enforces the real role.
  role: 'admin',
}))

export const isAdministrator = role === 'admin'
export const isViewer = role === 'view'
