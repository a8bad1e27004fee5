import { connect, createServer } from 'node:net'

// `stream-program sink PORT` reads and discards all data. `stream-program source ADDRESS PORT MS` writes for MS
// milliseconds, and prints the throughput in Gbit/s. `stream-program echo ADDRESS PORT MS` sends one byte at a time,
// which the sink returns, and prints the round trips per second.
const [role, ...args] = process.argv.slice(2)
const bytes = 1 << 20
const echoed = Buffer.of(1)

if (role === 'sink') {
  const server = createServer((socket) => {
    socket.on('error', () => undefined).setNoDelay()
    socket.on('data', (data: Buffer) => data.equals(echoed) && socket.write(echoed))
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
    if (role === 'echo') {
      let trips = 0
      socket.setNoDelay().write(echoed)
      socket.on('data', () => {
        const tookMs = performance.now() - startedMs
        trips++
        socket.write(echoed)
        if (tookMs < Number(ms)) return
        console.log(((trips * 1000) / tookMs).toFixed(0))
        process.exit()
      })
      return
    }
    const chunk = Buffer.alloc(bytes)
    const write = (): void => {
      while (performance.now() - startedMs < Number(ms)) if (!socket.write(chunk)) return
      const seconds = (performance.now() - startedMs) / 1000
      console.log((((socket.bytesWritten - socket.writableLength) * 8) / seconds / 1e9).toFixed(4))
      process.exit()
    }
    socket.on('drain', write)
    write()
  })
}
