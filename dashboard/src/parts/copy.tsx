import { useState } from 'preact/hooks'
import { commandLine, type Argv } from '../../../src/model/shell.js'

const shownMs = 1500

/** Shows an equivalent terminal command, with a button to copy it. */
export function Command({ words, label = 'Copy' }: { readonly words: Argv; readonly label?: string }) {
  const text = commandLine(words)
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
