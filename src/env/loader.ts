/** Loads a module on demand, and returns one of its values, so that a process parses only the code that it runs. */
export type Loader<T> = () => Promise<T>

/** Runs the loaders that are present, and keeps their order. */
export function loadAll<T>(loaders: readonly (Loader<T> | undefined)[]): Promise<readonly T[]> {
  return Promise.all(loaders.flatMap((load) => load?.() ?? []))
}

/** Remembers a loader's result. Each `import()` resolves its path again, which is too slow for a frequent call. */
export function loadOnce<T>(load: Loader<T>): Loader<T> {
  let loaded: Promise<T> | undefined
  return () => (loaded ??= load())
}
