// Keeps the registry for the engine open, as it is during a pull. Prints its port and a valid `Authorization` header.
import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import { systemFiles } from '../../../src/env/system-files.js'
import { LoopbackRegistry } from '../../../src/features/images/worker/registry.js'

const registry = new LoopbackRegistry({ ...systemEnv(silentLog), files: systemFiles }, process.argv[2] ?? '')
const target = {
  getSize: () => 0,
  put: () => Promise.reject(new Error('no upload')),
  addManifest: () => undefined,
}
await registry.serve(target, ({ name, login }) => {
  console.log(`${name} Basic ${btoa(`${login.username}:${login.password}`)}`)
  return new Promise(() => undefined)
})
