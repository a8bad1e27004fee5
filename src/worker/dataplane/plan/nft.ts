/**
 * Objects of `table inet skep` as text. Each one starts at the beginning of a line, and `elements` fill one line:
 * `apply` compares and replaces object by object.
 */

/**
 * Name of an object. `nft` refuses a name that is one of its keywords, has no way to quote it, and gains keywords with
 * most releases. The prefix keeps our names apart from all of them. Names of interfaces are always quoted.
 */
export type NftName = `sk_${string}`

export function nftChain(name: NftName, lines: readonly string[]): string {
  return nftObject(`chain ${name}`, lines)
}

/** A map with the values in `elements`, as `10.0.2.2 : goto sk_svc-web`. */
export function nftMap(name: NftName, type: string, elements: readonly string[]): string {
  return nftObject(`map ${name}`, [`type ${type}`, ...elementsLine(elements)])
}

export function nftSet(name: NftName, type: string, elements: readonly string[]): string {
  return nftObject(`set ${name}`, [`type ${type}`, ...elementsLine(elements)])
}

export function nftTimeout(name: NftName, lines: readonly string[]): string {
  return nftObject(`ct timeout ${name}`, lines)
}

function nftObject(header: string, lines: readonly string[]): string {
  return `${header} {\n${lines.map((line) => `  ${line}\n`).join('')}}\n`
}

function elementsLine(elements: readonly string[]): readonly string[] {
  return elements.length === 0 ? [] : [`elements = { ${elements.join(', ')} }`]
}
