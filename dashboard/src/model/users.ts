import { loginCallerName } from '../../../src/model/access/access.js'

export const roleNames = { admin: 'administrator', deploy: 'deployer', view: 'viewer' }

const loginPrefix = loginCallerName('')

/** Shows `login=root` as `root on host`. The suffix tells a login of the host from a user with the same name. */
export const formatCaller = (name: string): string =>
  name.startsWith(loginPrefix) ? `${name.slice(loginPrefix.length)} on host` : name
