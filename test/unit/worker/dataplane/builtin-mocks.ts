import { syncBuiltinESMExports } from 'node:module'
import type { TestContext } from 'node:test'

/** Applies the test's mocks of built-in modules, such as `fs.existsSync`, to named imports too, until the test ends. */
export function shareBuiltinMocks(t: TestContext): void {
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
}
