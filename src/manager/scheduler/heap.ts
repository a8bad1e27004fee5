/** A binary min-heap, ordered by `less`. */
export class Heap<T> {
  readonly #items: T[]
  readonly #less: (a: T, b: T) => boolean

  constructor(items: Iterable<T>, less: (a: T, b: T) => boolean) {
    this.#items = [...items]
    this.#less = less
    for (let at = (this.#items.length >>> 1) - 1; at >= 0; at--) this.#sink(at)
  }

  push(item: T): void {
    this.#items.push(item)
    let at = this.#items.length - 1
    while (at > 0 && this.#swapIfLess(at, (at - 1) >>> 1)) at = (at - 1) >>> 1
  }

  pop(): T | undefined {
    const top = this.#items[0]
    const last = this.#items.pop()
    if (this.#items.length > 0 && last !== undefined) {
      this.#items[0] = last
      this.#sink(0)
    }
    return top
  }

  #sink(from: number): void {
    for (let at = from; ;) {
      const left = 2 * at + 1
      const right = left + 1
      const child = this.#isLess(right, left) ? right : left
      if (!this.#swapIfLess(child, at)) return
      at = child
    }
  }

  #isLess(a: number, b: number): boolean {
    const x = this.#items[a]
    const y = this.#items[b]
    return x !== undefined && y !== undefined && this.#less(x, y)
  }

  #swapIfLess(a: number, b: number): boolean {
    const x = this.#items[a]
    const y = this.#items[b]
    if (x === undefined || y === undefined || !this.#less(x, y)) return false
    this.#items[a] = y
    this.#items[b] = x
    return true
  }
}
