import { useEffect, useState } from 'preact/hooks'

export interface Loaded<T> {
  readonly data?: T
  readonly error?: string
}

/** Reloads data whenever `key` changes. The previous data stays until the new data has arrived. */
export function useLoaded<T>(key: string, load: () => Promise<T>): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>({})
  useEffect(() => {
    let isCurrent = true
    load().then(
      (data) => isCurrent && setLoaded({ data }),
      (error: unknown) => isCurrent && setLoaded({ error: (error as Error).message }),
    )
    return () => {
      isCurrent = false
    }
    // oxlint-disable-next-line react-hooks/exhaustive-deps -- `key` says when `load` does something else.
  }, [key])
  return loaded
}
