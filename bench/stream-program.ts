import { connect, createServer } from 'node:net'

// `stream-program sink PORT` reads and discards all data. `stream-program source ADDRESS PORT MS` writes for MS
// milliseconds, and prints the throughput in Gbit/s.
const [role, ...args] = process.argv.slice(2)
const bytes = 1 << 20

if (role === 'sink') {
  const server = createServer((socket) => {
    socket.on('error', () => undefined).resume()
  })
  server.listen({ host: '::', port: Number(args[0]) }, () => console.log('ready'))
} else {
  const [host = '', port = '', ms = ''] = args
  const socket = connect({ host, port: Number(port) })
  socket.on('error', (error) => {
    console.error(error.message)
    process.exit(1)
  })
  socket.on('connect', () => {
    const startedMs = performance.now()
    const chunk = Buffer.alloc(bytes)
    const write = (): void => {
      while (performance.now() - startedMs < Number(ms)) if (!socket.write(chunk)) return
      const seconds = (performance.now() - startedMs) / 1000
      console.log((((socket.bytesWritten - socket.writableLength) * 8) / seconds / 1e9).toFixed(2))
      process.exit()
    }
    socket.on('drain', write)
    write()
  })
}
