import { FitAddon } from '@xterm/addon-fit'
import { Terminal as Xterm } from '@xterm/xterm'
import { useEffect, useRef, useState } from 'preact/hooks'
import { call, openSocket } from '../api/http.js'
import { withAdoptedStyles } from './styles.js'

/** Starts bash if the image has it, and otherwise sh. */
const shell = ['/bin/sh', '-c', 'command -v bash >/dev/null && exec bash || exec sh']

/** A terminal with a shell in a container, on any node. */
export default function Terminal({ containerId }: { readonly containerId: string }) {
  const place = useRef<HTMLDivElement>(null)
  const [error, setError] = useState('')
  useEffect(() => {
    const box = place.current
    if (box === null) return undefined
    const terminal = new Xterm({
      cursorBlink: !matchMedia('(prefers-reduced-motion: reduce)').matches,
      fontFamily: 'ui-monospace, monospace',
      fontSize: 13,
      screenReaderMode: true,
      theme: { background: '#1c1813', foreground: '#eee5d6' },
    })
    const fit = new FitAddon()
    terminal.loadAddon(fit)
    withAdoptedStyles(() => terminal.open(box))
    fit.fit()
    terminal.focus()
    const closing = new AbortController()
    connect(terminal, containerId, closing.signal).catch((failure: unknown) =>
      setError((failure as Error).message),
    )
    const resized = new ResizeObserver(() => fit.fit())
    resized.observe(box)
    return () => {
      closing.abort()
      resized.disconnect()
      terminal.dispose()
    }
  }, [containerId])
  return (
    <>
      {error !== '' && (
        <p class="error" role="alert">
          {error}
        </p>
      )}
      <div ref={place} class="shell" />
    </>
  )
}

/** @throws {ApiError} if no process can be started in the container. */
async function connect(terminal: Xterm, containerId: string, signal: AbortSignal): Promise<void> {
  const { Id } = await call('POST /containers/{id}/exec', {
    id: containerId,
    json: {
      AttachStdin: true,
      AttachStdout: true,
      AttachStderr: true,
      Tty: true,
      Env: ['TERM=xterm-256color'],
      Cmd: shell,
    },
  })
  if (signal.aborted) return
  const socket = openSocket('GET /skep/v1/exec/{id}/ws', { id: Id })
  socket.binaryType = 'arraybuffer'
  signal.addEventListener('abort', () => socket.close(), { once: true })
  const resize = () =>
    call('POST /exec/{id}/resize', { id: Id, query: { h: terminal.rows, w: terminal.cols } }).catch(
      () => undefined,
    )
  const encoder = new TextEncoder()
  terminal.onData((keys) => socket.readyState === WebSocket.OPEN && socket.send(encoder.encode(keys)))
  terminal.onResize(() => void resize())
  let isSized = false
  socket.addEventListener('message', ({ data }: MessageEvent<ArrayBuffer>) => {
    // Set the size after the first output, because only a running process can be resized.
    if (!isSized) void resize()
    isSized = true
    terminal.write(new Uint8Array(data))
  })
  socket.addEventListener('close', () => signal.aborted || terminal.write('\r\n[the session has ended]\r\n'))
}
