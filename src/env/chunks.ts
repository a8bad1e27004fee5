/** Splits `items` into chunks of `size`, keeping their order. The last chunk may be smaller. */
export function splitIntoChunks<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  const count = Math.ceil(items.length / size)
  return Array.from({ length: count }, (_, at) => items.slice(at * size, (at + 1) * size))
}

/** Yields the chunks unchanged, and calls `onChunk` with each one first. */
export async function* tapChunks(
  chunks: AsyncIterable<Buffer> | Iterable<Buffer>,
  onChunk: (chunk: Buffer) => void,
): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) {
    onChunk(chunk)
    yield chunk
  }
}
