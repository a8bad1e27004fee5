import { signal } from '@preact/signals'
import { useEffect, useRef, useState } from 'preact/hooks'
import { rebalance, setAvailability } from '../actions/nodes.js'
import { changeImage, getReplicaCount, scale } from '../actions/services.js'
import { hostname, nodes, serviceName, services, servicesByStack } from '../api/derived.js'
import { pages } from '../menu.js'
import { navigate } from '../router.js'
import { ask, mayAct, mayAdminister } from './dialog.js'
import { showLogs } from './drawer.js'

const isOpen = signal(false)
const shownEntries = 12

export const openPalette = (): void => {
  isOpen.value = true
}

interface Entry {
  readonly text: string
  readonly kind: string
  readonly run: () => void
}

const listPageEntries = (): readonly Entry[] =>
  pages.map(({ title, path }) => ({ text: title, kind: 'page', run: () => navigate(path) }))

/** Lists the actions that the user's role allows. */
function listActionEntries(): readonly Entry[] {
  const entries: Entry[] = []
  const add = (text: string, run: () => void) => entries.push({ text, kind: 'action', run })
  if (mayAct) {
    for (const service of services.value) {
      const name = serviceName(service)
      if (getReplicaCount(service) !== undefined) add(`Scale ${name}`, () => ask(scale(service)))
      add(`Change the image of ${name}`, () => ask(changeImage(service)))
    }
  }
  if (mayAdminister) {
    for (const node of nodes.value) {
      const action = setAvailability(node, node.Spec.Availability === 'active' ? 'drain' : 'active')
      add(action.title, () => ask(action))
    }
    add(rebalance.title, () => ask(rebalance))
  }
  return entries
}

function listAllEntries(): readonly Entry[] {
  return [
    ...listPageEntries(),
    ...Array.from(servicesByStack.value.keys(), (name) => ({
      text: name,
      kind: 'stack',
      run: () => navigate(`/ui/stacks/${encodeURIComponent(name)}`),
    })),
    ...services.value.map((service) => ({
      text: serviceName(service),
      kind: 'service',
      run: () => navigate(`/ui/services/${service.ID}`),
    })),
    ...nodes.value.map((node) => ({
      text: hostname(node),
      kind: 'node',
      run: () => navigate(`/ui/nodes/${node.ID}`),
    })),
    ...services.value.map((service) => ({
      text: `Logs of ${serviceName(service)}`,
      kind: 'logs',
      run: () => showLogs({ service: service.ID }),
    })),
    ...listActionEntries(),
  ]
}

/** Returns the entries that contain every word. Entries that start with the text come first. */
function search(text: string): readonly Entry[] {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean)
  if (words.length === 0) return listPageEntries()
  const matches = listAllEntries().filter((entry) => {
    const whole = `${entry.text} ${entry.kind}`.toLowerCase()
    return words.every((word) => whole.includes(word))
  })
  const isPrefix = (entry: Entry) => entry.text.toLowerCase().startsWith(text.toLowerCase())
  return [...matches.filter(isPrefix), ...matches.filter((entry) => !isPrefix(entry))].slice(0, shownEntries)
}

export function Palette() {
  return isOpen.value ? <OpenPalette /> : null
}

function OpenPalette() {
  const dialog = useRef<HTMLDialogElement>(null)
  const [text, setText] = useState('')
  const [chosen, setChosen] = useState(0)
  useEffect(() => dialog.current?.showModal(), [])
  const entries = search(text)
  const run = (entry: Entry | undefined) => {
    dialog.current?.close()
    entry?.run()
  }
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (step !== undefined) {
      event.preventDefault()
      setChosen((chosen + step + entries.length) % Math.max(1, entries.length))
    } else if (event.key === 'Enter') {
      event.preventDefault()
      run(entries[chosen])
    }
  }
  return (
    <dialog
      ref={dialog}
      class="palette"
      aria-label="Search for pages, objects and actions"
      onClose={() => (isOpen.value = false)}
      onKeyDown={onKeyDown}
    >
      <input
        type="text"
        role="combobox"
        aria-label="Search for pages, objects and actions"
        aria-expanded="true"
        aria-controls="palette-entries"
        aria-activedescendant={entries.length === 0 ? undefined : `entry-${chosen}`}
        placeholder="Search for a page, stack, service, node or action"
        value={text}
        onInput={({ currentTarget }) => {
          setText(currentTarget.value)
          setChosen(0)
        }}
      />
      <ul id="palette-entries" role="listbox" aria-label="Results">
        {entries.map((entry, at) => (
          <li
            key={`${entry.kind} ${entry.text}`}
            id={`entry-${at}`}
            role="option"
            aria-selected={at === chosen}
            onClick={() => run(entry)}
          >
            {entry.text} <small>{entry.kind}</small>
          </li>
        ))}
      </ul>
      {entries.length === 0 && <p class="quiet">Nothing matches.</p>}
    </dialog>
  )
}
