/** Caches the result of a pure function per immutable object, for as long as the object lives. */
export function cached<T extends object, R>(make: (object: T) => R): (object: T) => R {
  const made = new WeakMap<T, R>()
  return (object) => {
    let result = made.get(object)
    if (result === undefined) {
      result = make(object)
      made.set(object, result)
    }
    return result
  }
}
