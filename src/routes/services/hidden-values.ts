// Hides stored values and passwords in the changes that plans and histories show.
import { mapValues } from '../../env/own.js'
import type { HiddenValues } from '../../manager/policy/hidden-values.js'
import { findPassword } from '../../manager/policy/spec-texts.js'
import { hidden } from '../../model/access/visibility.js'
import { hideValues } from '../../model/text/hide-values.js'
import type { SpecChange } from '../schema/types.js'

const freeText =
  /\.(Args|Command|Test|Hosts|Hostname)$|(Labels|Options)\[(?!skep\.|com\.docker\.)|\[skep\.p(re|ost)-/

/** @param current what the service has in this field now. It shows where older specs have a variable. */
export function hideInChange(change: SpecChange, current: unknown, values: HiddenValues): SpecChange {
  function hideInText(text: string, flag: string): string {
    if (!freeText.test(change.path)) return hideValues(text, values.elsewhere)
    const shown = hideValues(text, values.inTexts)
    const password = findPassword(flag, shown)
    return password === undefined ? shown : password.before + hidden + password.after
  }
  const [before, after, now] = [change.before, change.after, current].map((value) =>
    editTexts(value, hideInText),
  )
  return {
    ...change,
    ...(before !== undefined && { before: [after, now].reduce(hideCounterpart, before) }),
    ...(after !== undefined && { after: [before, now].reduce(hideCounterpart, after) }),
  }
}

/** Returns the flag before a word of a command, if it has one. */
function getFlag(words: readonly unknown[], at: number): string {
  const previous = words[at - 1]
  return typeof previous === 'string' && previous.startsWith('-') ? previous : ''
}

const isList = (value: unknown): value is readonly unknown[] => Array.isArray(value)

/** Applies `edit` to each text in a JSON value. */
function editTexts(value: unknown, edit: (text: string, flag: string) => string, flag = ''): unknown {
  if (typeof value === 'string') return edit(value, flag)
  if (isList(value)) return value.map((item, at) => editTexts(item, edit, getFlag(value, at)))
  if (typeof value !== 'object' || value === null) return value
  return mapValues(value as Readonly<Record<string, unknown>>, (item) => editTexts(item, edit))
}

/** The text in the place of a hidden one has another value of that variable, which the swarm may never have stored. */
function hideCounterpart(value: unknown, other: unknown): unknown {
  if (typeof value === 'string' && typeof other === 'string') {
    if (value.includes(hidden) || !other.includes(hidden)) return value
    const start = other.slice(0, other.indexOf(hidden))
    const end = other.slice(other.lastIndexOf(hidden) + hidden.length)
    if (!value.startsWith(start)) return value
    return value.endsWith(end) ? other : start + hidden
  }
  if (!isList(value) || !isList(other)) return value

  const afterFlags = new Map(other.map((word, at) => [getFlag(other, at), word]))
  const withPrefix = other.filter((word) => typeof word === 'string' && word.indexOf(hidden) > 0)
  return value.map((word, at) => {
    const flag = getFlag(value, at)
    const counterparts = [...withPrefix]
    if (flag !== '') counterparts.push(afterFlags.get(flag))
    else if (value.length === other.length && !other.includes(word)) counterparts.push(other[at])
    return counterparts.reduce(hideCounterpart, word)
  })
}
