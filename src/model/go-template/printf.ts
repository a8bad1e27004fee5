import type { Flags } from './flags.js'
import { formatValue, printed } from './format.js'
import type { Steps } from './steps.js'
import { toInteger, estimateLength, typeName, type TemplateValue } from './values.js'

/** Go's `fmt.Sprintf`. Behaviour: go fmt/print.go (doPrintf). */
export function printf(format: string, args: readonly TemplateValue[], steps: Steps): string {
  return new Printer(format, args, steps).run()
}

/** The upper limit for a width, a precision or an argument index. */
const largest = 1_000_000

class Printer {
  readonly #format: string
  readonly #args: readonly TemplateValue[]
  readonly #steps: Steps
  #at = 0
  #arg = 0
  #out = ''
  /** True once the format uses an explicit argument index. Unused arguments are then not an error. */
  #isReordered = false
  /** False if the current verb has an invalid argument index. Go then prints `BADINDEX`. */
  #isGoodIndex = true

  constructor(format: string, args: readonly TemplateValue[], steps: Steps) {
    this.#format = format
    this.#args = args
    this.#steps = steps
  }

  run(): string {
    for (;;) {
      const percent = this.#format.indexOf('%', this.#at)
      this.#out += this.#format.slice(this.#at, percent < 0 ? undefined : percent)
      if (percent < 0) break
      this.#at = percent + 1
      this.#verb()
    }
    const extra = this.#args.slice(this.#arg)
    if (this.#isReordered || extra.length === 0) return this.#out
    const shown = extra.map((arg) => (arg === undefined ? '<nil>' : `${typeName(arg)}=${printed(arg)}`))
    return `${this.#out}%!(EXTRA ${shown.join(', ')})`
  }

  #verb(): void {
    this.#steps.take()
    this.#isGoodIndex = true
    const flags = this.#flags()
    const verb = String.fromCodePoint(this.#format.codePointAt(this.#at) ?? 0)
    if (this.#at >= this.#format.length) {
      this.#out += '%!(NOVERB)'
      return
    }
    this.#at += verb.length
    if (verb === '%') this.#out += '%'
    else if (!this.#isGoodIndex) this.#out += `%!${verb}(BADINDEX)`
    else if (this.#arg >= this.#args.length) this.#out += `%!${verb}(MISSING)`
    else {
      const value = this.#args[this.#arg++]
      this.#steps.chargeCharacters(estimateLength(value, (flags.width ?? 0) + (flags.precision ?? 0)))
      this.#out += formatValue(value, verb, verb === 'v' ? toValueFlags(flags) : flags)
    }
  }

  #flags(): Flags {
    const signs = this.#take(/[-+# 0]*/y)
    const flags: Flags = {
      minus: signs.includes('-'),
      plus: signs.includes('+'),
      sharp: signs.includes('#'),
      space: signs.includes(' '),
      zero: signs.includes('0'),
    }
    let isAfterIndex = this.#index()
    const width = this.#number('%!(BADWIDTH)')
    if (width.value !== undefined) {
      if (isAfterIndex && !width.isArgument) this.#isGoodIndex = false
      flags.width = Math.abs(width.value)
      if (width.value < 0) Object.assign(flags, { minus: true, zero: false })
    }
    if (width.isArgument) isAfterIndex = false
    if (this.#format[this.#at] === '.' && this.#at + 1 < this.#format.length) {
      this.#at++
      if (isAfterIndex) this.#isGoodIndex = false
      isAfterIndex = this.#index()
      const { value, isArgument } = this.#number('%!(BADPREC)')
      if (isArgument) isAfterIndex = false
      if (isArgument && value !== undefined && value < 0) this.#out += '%!(BADPREC)'
      else if (value !== undefined || !isArgument) flags.precision = value ?? 0
    }
    if (!isAfterIndex) this.#index()
    return flags
  }

  /** Parses a width or precision: digits, or `*` to take it from the next argument. */
  #number(bad: string): { readonly value?: number; readonly isArgument: boolean } {
    if (this.#take(/\*/y) === '') {
      const digits = this.#take(/\d*/y)
      if (Number(digits) <= largest)
        return { isArgument: false, ...(digits !== '' && { value: Number(digits) }) }
      this.#at = this.#format.length
      return { isArgument: false }
    }
    const value = Number(toInteger(this.#args[this.#arg]) ?? NaN)
    if (this.#arg < this.#args.length) this.#arg++
    if (Math.abs(value) <= largest) return { isArgument: true, value }
    this.#out += bad
    return { isArgument: true }
  }

  /** Parses an explicit argument index such as `[2]`. Returns whether there was a valid one. */
  #index(): boolean {
    if (this.#format[this.#at] !== '[') return false
    this.#isReordered = true
    const text = this.#take(/\[[^\]]*\]/y)
    const index = /^\[\d+\]$/.test(text) ? Number(text.slice(1, -1)) : 0
    const isThere = index > 0 && index <= this.#args.length
    if (isThere) this.#arg = index - 1
    else this.#isGoodIndex = false
    // Without a `]`, the pattern has scanned the rest of the format. Charge for that work, and skip the `[`.
    if (text === '') this.#steps.copy(this.#format.length - this.#at++)
    return isThere
  }

  #take(pattern: RegExp): string {
    pattern.lastIndex = this.#at
    const text = pattern.exec(this.#format)?.[0] ?? ''
    this.#at += text.length
    return text
  }
}

function toValueFlags({ plus, sharp, ...flags }: Flags): Flags {
  return { ...flags, named: plus === true, asSource: sharp === true }
}
