/** Returns a comparator that sorts by a text, in the order of its code units, like Go. Equal texts keep their order. */
export function byText<T>(textOf: (item: T) => string | undefined): (a: T, b: T) => number {
  return (a, b) => {
    const left = textOf(a) ?? ''
    const right = textOf(b) ?? ''
    return left < right ? -1 : Number(left > right)
  }
}
