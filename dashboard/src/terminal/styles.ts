/**
 * Runs `open`, and turns the `<style>` elements that it creates into adopted style sheets. xterm.js creates such
 * elements, and this page's Content Security Policy blocks them.
 */
export function withAdoptedStyles(open: () => void): void {
  const create = document.createElement.bind(document)
  const createElement = (tag: string) => (tag === 'style' ? adoptedStyle() : create(tag))
  Object.defineProperty(document, 'createElement', { value: createElement, configurable: true })
  try {
    open()
  } finally {
    Reflect.deleteProperty(document, 'createElement')
  }
}

/** Returns an inert stand-in for a `<style>` element, whose text is copied to an adopted style sheet. */
function adoptedStyle(): HTMLElement {
  const element = document.createElement('template')
  const sheet = new CSSStyleSheet()
  document.adoptedStyleSheets.push(sheet)
  new MutationObserver(() => sheet.replaceSync(element.textContent)).observe(element, { childList: true })
  return element
}
