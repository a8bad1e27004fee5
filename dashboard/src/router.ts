import { signal } from '@preact/signals'

/** Path of the current page. Links are plain `<a href="/ui/…">`, so that they open in new tabs, too. */
export interface Route {
  /** `['services', 'ID']` for `/ui/services/ID` */
  readonly parts: readonly string[]
  readonly query: URLSearchParams
}

const base = '/ui'

/** Returns a malformed part as it is. It names no object, so its page says that nothing was found. */
function decodePart(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}

const read = (): Route => ({
  parts: location.pathname.slice(base.length).split('/').filter(Boolean).map(decodePart),
  query: new URLSearchParams(location.search),
})

export const route = signal(read())

export function navigate(href: string): void {
  history.pushState(null, '', href)
  route.value = read()
  scrollTo(0, 0)
  // Move the focus, so that screen readers and keyboard users start at the top of the new page.
  document.querySelector<HTMLElement>('main')?.focus({ preventScroll: true })
}

/**
 * Sets one query parameter of the current URL, such as a filter, so that it can be shared and survives back navigation.
 */
export function setQuery(name: string, text: string): void {
  const { query } = read()
  if (text === '') query.delete(name)
  else query.set(name, text)
  const search = query.toString()
  history.replaceState(null, '', `${location.pathname}${search === '' ? '' : `?${search}`}`)
  route.value = read()
}

export function followLinks(): void {
  addEventListener('popstate', () => (route.value = read()))
  document.addEventListener('click', (event) => {
    if (event.defaultPrevented || event.button !== 0) return
    if (event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return
    const link = event.target instanceof Element ? event.target.closest('a') : null
    if (link === null || link.target !== '' || link.origin !== location.origin) return
    if (link.pathname !== base && !link.pathname.startsWith(`${base}/`)) return
    event.preventDefault()
    navigate(link.href)
  })
}
