// Lets the source import the text of `NAME.sh` as `NAME.sh.js`, so that shell code stays where shellcheck finds it.
import { resolve } from 'node:path'

export const shellLoader = { '.sh': 'text' }

/** @type {import('esbuild').Plugin} */
export const resolveShellFiles = {
  name: 'resolve-shell-files',
  setup(bundler) {
    bundler.onResolve({ filter: /\.sh\.js$/ }, ({ path, resolveDir }) => ({
      path: resolve(resolveDir, path.replace(/\.js$/, '')),
    }))
  },
}
