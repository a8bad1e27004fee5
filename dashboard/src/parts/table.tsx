import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { isOneHost } from '../api/derived.js'
import { First } from './layout.js'

export interface Column<T> {
  readonly title: string
  readonly cell: (row: T) => ComponentChildren
  /** The column's CSS class: `number`, `unbroken`, `wide`, `usage` or `actions`. */
  readonly kind?: string
  /** Leaves the column out on a single host. */
  readonly needsHosts?: boolean
}

interface TableProps<T> {
  readonly label: string
  readonly columns: readonly Column<T>[]
  readonly rows: readonly T[]
  readonly keyOf: (row: T) => string
  /** Returns a row's group heading. Rows with the same heading must be adjacent. */
  readonly headingOf?: (row: T) => string
  readonly heading?: (text: string) => ComponentChildren
  readonly empty: string
  /** The number of rows to show at first. Use it for rows of several lines, which virtual scrolling cannot handle. */
  readonly most?: number
}

/** Tables with this many rows or more render only the visible rows. */
const virtualFrom = 200
/** The row height in pixels. It must match style.css. */
const rowHeight = 37
const rowsAround = 20

type Line<T> = { readonly key: string } & ({ readonly heading: string } | { readonly row: T })

export function Table<T>(props: TableProps<T>) {
  const columns = props.columns.filter(({ needsHosts }) => !(needsHosts && isOneHost.value))
  if (props.most === undefined) return <Rows {...props} columns={columns} />
  return (
    <First count={props.most} of={props.rows}>
      {(rows) => <Rows {...props} columns={columns} rows={rows} />}
    </First>
  )
}

function Rows<T>({ label, columns, rows, keyOf, headingOf, heading = String, most, empty }: TableProps<T>) {
  const body = useRef<HTMLTableSectionElement>(null)
  const lines = layOutRows(rows, keyOf, headingOf)
  const isVirtual = most === undefined && lines.length >= virtualFrom
  const [first, last] = useVisible(body, lines.length, isVirtual)
  if (rows.length === 0) return <p class="quiet">{empty}</p>
  return (
    <table class={isVirtual ? 'virtual' : 'folding'} aria-label={label} aria-rowcount={lines.length + 1}>
      <thead>
        <tr aria-rowindex={1}>
          {columns.map(({ title, kind }) => (
            <th key={title} scope="col" class={kind}>
              {kind === 'actions' ? <span class="hidden">{title}</span> : title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody ref={body}>
        <Space rows={first} />
        {lines.slice(first, last).map((line, at) =>
          'heading' in line ? (
            <tr key={line.key} class="heading" aria-rowindex={first + at + 2}>
              <th colSpan={columns.length} scope="rowgroup">
                {heading(line.heading)}
              </th>
            </tr>
          ) : (
            <tr key={line.key} aria-rowindex={first + at + 2}>
              {columns.map(({ title, cell, kind }) => (
                <td key={title} class={kind} data-title={title}>
                  {cell(line.row)}
                </td>
              ))}
            </tr>
          ),
        )}
        <Space rows={lines.length - last} />
      </tbody>
    </table>
  )
}

function layOutRows<T>(
  rows: readonly T[],
  keyOf: (row: T) => string,
  headingOf: ((row: T) => string) | undefined,
): readonly Line<T>[] {
  let heading: string | undefined
  return rows.flatMap((row): readonly Line<T>[] => {
    const line = { key: keyOf(row), row }
    const own = headingOf?.(row)
    if (own === undefined || own === heading) return [line]
    heading = own
    return [{ key: `heading ${own}`, heading: own }, line]
  })
}

/** A spacer that takes up the height of the rows that are not rendered. */
function Space({ rows }: { readonly rows: number }) {
  return rows === 0 ? null : <tr class="space" aria-hidden style={{ height: `${rows * rowHeight}px` }} />
}

function useVisible(
  body: { readonly current: HTMLElement | null },
  length: number,
  isVirtual: boolean,
): readonly [first: number, last: number] {
  const [top, setTop] = useState(0)
  useEffect(() => {
    if (!isVirtual) return undefined
    const look = () => {
      const above = -(body.current?.getBoundingClientRect().top ?? 0)
      setTop(Math.max(0, Math.floor(above / rowHeight / 10) * 10))
    }
    look()
    addEventListener('scroll', look, { passive: true })
    addEventListener('resize', look)
    return () => {
      removeEventListener('scroll', look)
      removeEventListener('resize', look)
    }
  }, [body, isVirtual])
  if (!isVirtual) return [0, length]
  const first = Math.max(0, Math.min(top, length) - rowsAround)
  return [first, Math.min(length, top + Math.ceil(innerHeight / rowHeight) + rowsAround)]
}
