import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { tables } from '../api/live.js'
import { readLogs, type LogTarget } from '../api/logs.js'
import type { LogLine } from '../model/log-lines.js'
import { slotName } from '../model/slots.js'

const tail = 200
const keptLines = 2000

interface Numbered extends LogLine {
  readonly number: number
}

/**
 * Follows the logs of a stack, service or task. Only while its tab is visible: browsers allow six connections to one address,
 * and all tabs share them.
 */
export function Logs({ route, id }: LogTarget) {
  const [lines, setLines] = useState<readonly Numbered[]>([])
  const [error, setError] = useState('')
  const isVisible = useVisibility()
  const box = useRef<HTMLPreElement>(null)
  const isAtEnd = useRef(true)
  const lastTop = useRef(0)
  useEffect(() => {
    if (!isVisible) return undefined
    const stop = new AbortController()
    let number = 0
    setLines([])
    setError('')
    readLogs({ route, id }, { tail, follow: true }, stop.signal, (more) => {
      const numbered = more.map((line) => ({ ...line, number: number++ }))
      setLines((known) => inOrder([...known, ...numbered]).slice(-keptLines))
    }).catch((failure: unknown) => stop.signal.aborted || setError((failure as Error).message))
    return () => stop.abort()
  }, [route, id, isVisible])
  useLayoutEffect(() => {
    if (isAtEnd.current && box.current !== null) box.current.scrollTop = box.current.scrollHeight
  }, [lines])
  return (
    <>
      {error !== '' && <p class="error">{error}</p>}
      <pre
        ref={box}
        class="logs"
        tabIndex={0}
        role="log"
        aria-label="Logs"
        aria-live="off"
        onScroll={({ currentTarget: { scrollHeight, scrollTop, clientHeight } }) => {
          // Scrolling up can only come from the user, so it stops following the log.
          const isUp = scrollTop < lastTop.current
          isAtEnd.current = !isUp && (isAtEnd.current || scrollHeight - scrollTop - clientHeight < 30)
          lastTop.current = scrollTop
        }}
      >
        {lines.length === 0 && error === '' && <span class="quiet">Waiting for the first line…</span>}
        {lines.map((line) => (
          <Line key={line.number} {...line} />
        ))}
      </pre>
    </>
  )
}

/** Sorts lines by time, because each node sends its lines at its own pace. */
const inOrder = (lines: readonly Numbered[]) =>
  lines.toSorted((a, b) => (a.time === b.time ? a.number - b.number : a.time < b.time ? -1 : 1))

const clock = new Intl.DateTimeFormat('en', { timeStyle: 'medium', hourCycle: 'h23' })

function Line({ time, taskId, isError, text }: LogLine) {
  const task = tables.task.value.get(taskId)
  const service = tables.service.value.get(task?.ServiceID ?? '')
  const ms = Date.parse(time)
  const source = task === undefined ? '' : slotName(service?.Spec.Name ?? '', task)
  return (
    <div class={isError ? 'stderr' : ''}>
      {!Number.isNaN(ms) && (
        <time dateTime={time} title={time}>
          {clock.format(ms)}{' '}
        </time>
      )}
      <b title={isError ? 'stderr' : 'stdout'}>{source}</b> {text}
    </div>
  )
}

function useVisibility(): boolean {
  const [isVisible, setVisible] = useState(!document.hidden)
  useEffect(() => {
    const look = () => setVisible(!document.hidden)
    document.addEventListener('visibilitychange', look)
    return () => document.removeEventListener('visibilitychange', look)
  }, [])
  return isVisible
}
