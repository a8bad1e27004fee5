import { signal } from '@preact/signals'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Argv } from '../../../src/model/shell.js'
import type { SpecChange } from '../api/types.js'
import { Changes } from './changes.js'
import { Command } from './copy.js'
import { isAdministrator, isViewer } from '../api/user.js'

/** A user action that changes the swarm. A dialog previews its effect first. */
export interface Action {
  readonly title: string
  readonly fields?: readonly Field[]
  /** The label of the confirmation button. */
  readonly verb: string
  readonly isDangerous?: boolean
  readonly preview: (values: Values) => Preview | Promise<Preview>
  /** Returns the equivalent terminal command. */
  readonly command: (values: Values) => Argv
  readonly run: (values: Values) => Promise<unknown>
  /** The notice that is shown once the daemon has accepted the action. */
  readonly done: string
}

export type Values = Readonly<Record<string, string>>

export interface Field {
  readonly name: string
  readonly label: string
  readonly value: string
  readonly kind?: 'number' | 'text'
}

export interface Preview {
  readonly changes?: readonly SpecChange[]
  /** Consequences of the action. */
  readonly notes?: readonly string[]
  readonly warnings?: readonly string[]
  /** The reason why the action is not possible now. */
  readonly refusal?: string
}

const current = signal<Action | undefined>(undefined)
/** The notice about the last action, which is shown for a few seconds. */
const notice = signal('')
const noticeMs = 6000

/** Whether the page may change services and their objects. False with `--ui read`, and for the role `view`. */
export const mayAct = document.documentElement.dataset['mode'] === 'full' && !isViewer
/** Whether it may also change nodes and the swarm. */
export const mayAdminister = mayAct && isAdministrator

export function ask(action: Action): void {
  current.value = action
}

export function Dialogs() {
  const action = current.value
  return (
    <>
      {action !== undefined && <ActionDialog key={action.title} action={action} />}
      <p class="notice" role="status">
        {notice.value}
      </p>
    </>
  )
}

function ActionDialog({ action }: { readonly action: Action }) {
  const { title, fields = [], verb, isDangerous = false } = action
  const dialog = useRef<HTMLDialogElement>(null)
  const [values, setValues] = useState<Values>(
    Object.fromEntries(fields.map(({ name, value }) => [name, value])),
  )
  const preview = usePreview(action, values)
  const [error, setError] = useState('')
  const [isBusy, setBusy] = useState(false)
  useEffect(() => dialog.current?.showModal(), [])
  const isReady = preview !== undefined && preview.refusal === undefined && !isBusy

  const run = async () => {
    setBusy(true)
    try {
      await action.run(values)
      dialog.current?.close()
      notice.value = action.done
      setTimeout(() => (notice.value = ''), noticeMs)
    } catch (refusal) {
      setError((refusal as Error).message)
    } finally {
      setBusy(false)
    }
  }
  return (
    <dialog ref={dialog} aria-labelledby="dialog-title" onClose={() => (current.value = undefined)}>
      <form
        onSubmit={(event) => {
          event.preventDefault()
          if (isReady) void run()
        }}
      >
        <h2 id="dialog-title">{title}</h2>
        {fields.map(({ name, label, kind = 'text' }) => (
          <label key={name}>
            {label}
            <input
              {...(kind === 'number' ? ({ type: 'number', min: 0 } as const) : ({ type: 'text' } as const))}
              required
              value={values[name] ?? ''}
              onFocus={({ currentTarget }) => currentTarget.select()}
              onInput={({ currentTarget }) => setValues({ ...values, [name]: currentTarget.value })}
            />
          </label>
        ))}
        <div class="preview" aria-live="polite">
          {preview === undefined ? <p class="quiet">Preparing the preview…</p> : <Outcome {...preview} />}
        </div>
        <Command words={action.command(values)} />
        {error !== '' && (
          <p class="error" role="alert">
            {error}
          </p>
        )}
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class={isDangerous ? 'danger' : 'primary'} disabled={!isReady}>
            {verb}
          </button>
        </div>
      </form>
    </dialog>
  )
}

function Outcome({ changes = [], notes = [], warnings = [], refusal }: Preview) {
  return (
    <>
      {changes.length > 0 && <Changes changes={changes} />}
      {notes.length > 0 && (
        <ul class="notes">
          {notes.map((note) => (
            <li key={note}>{note}</li>
          ))}
        </ul>
      )}
      {warnings.map((warning) => (
        <p key={warning} class="warning">
          <strong>Careful:</strong> {warning}
        </p>
      ))}
      {refusal !== undefined && <p class="quiet">{refusal}</p>}
    </>
  )
}

/** Returns the action's preview, or undefined while it is loading. Ignores responses for earlier values. */
function usePreview(action: Action, values: Values): Preview | undefined {
  const [preview, setPreview] = useState<Preview | undefined>()
  useEffect(() => {
    let isCurrent = true
    const show = (made: Preview) => isCurrent && setPreview(made)
    Promise.resolve()
      .then(() => action.preview(values))
      .then(show, (error: unknown) => show({ refusal: (error as Error).message }))
    return () => {
      isCurrent = false
    }
  }, [action, values])
  return preview
}
