import { useState } from 'preact/hooks'

const shownMs = 1500

/** Shows an equivalent terminal command, with a button to copy it. */
export function Command({ text, label = 'Copy' }: { readonly text: string; readonly label?: string }) {
  const [isCopied, setCopied] = useState(false)
  const copy = async () => {
    await navigator.clipboard.writeText(text)
    setCopied(true)
    setTimeout(() => setCopied(false), shownMs)
  }
  return (
    <div class="command">
      <code>{text}</code>
      <button type="button" class="quiet" onClick={() => void copy()}>
        {isCopied ? 'Copied' : label}
      </button>
    </div>
  )
}
