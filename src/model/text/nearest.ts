const leastSimilarity = 0.5
const comparedCharacters = 100

/** Returns the names that a user may have meant, the most similar first. */
export function findSimilarNames(wanted: string, names: Iterable<string>): readonly string[] {
  return [...new Set(names)]
    .map((name) => ({ name, score: similarity(wanted, name) }))
    .filter(({ score }) => score >= leastSimilarity)
    .sort((a, b) => b.score - a.score)
    .map(({ name }) => name)
}

/** Returns the fraction of adjacent letter pairs that two names have in common, from 0 to 1 (the Dice coefficient). */
function similarity(a: string, b: string): number {
  const listPairs = (name: string) => {
    const text = `.${name.slice(0, comparedCharacters)}`
    return new Set(Array.from(text, (_, at) => text.slice(at, at + 2)))
  }
  const left = listPairs(a)
  const right = listPairs(b)
  return (2 * [...left].filter((pair) => right.has(pair)).length) / (left.size + right.size)
}
