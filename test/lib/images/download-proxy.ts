import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { downloadSettings, isSandboxed, online } from '../runner/sandbox.js'

const program = fileURLToPath(new URL('download-proxy-process.js', import.meta.url))

/**
 * Serves commands that download over HTTPS and also call a daemon in the sandbox, and so cannot use `online`.
 * @param use gets the environment variables for these commands. The proxy stops when it returns.
 */
export async function withDownloadProxy(use: (env: NodeJS.ProcessEnv) => Promise<void>): Promise<void> {
  if (!isSandboxed) return use(downloadSettings())
  // The socket stays in this network, although the process that gets it runs in the machine's.
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const proxy = spawn(...online(process.execPath, program), { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
  try {
    proxy.send('listen', server)
    await once(proxy, 'message')
    server.close()
    const proxies = { https_proxy: url, HTTPS_PROXY: url, no_proxy: '127.0.0.1', NO_PROXY: '127.0.0.1' }
    await use({ ...downloadSettings(), ...proxies })
  } finally {
    proxy.kill()
  }
}
