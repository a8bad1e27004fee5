interface BarProps {
  readonly label: string
  readonly used: number
  readonly total: number
  readonly text: (amount: number) => string
}

/** A bar that shows the reserved share of a resource, with the same value as text. */
export function Bar({ label, used, total, text }: BarProps) {
  const percent = total === 0 ? 0 : Math.min(100, (used / total) * 100)
  return (
    <span class="bar" title={`${text(Math.max(0, total - used))} free`}>
      <span aria-hidden class="track">
        <span class={percent > 90 ? 'full' : ''} style={{ width: `${percent}%` }} />
      </span>
      <span>
        <span class="hidden">{label}: </span>
        {text(used)} of {text(total)}
      </span>
    </span>
  )
}
