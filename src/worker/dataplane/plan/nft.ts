/**
 * Formats nftables objects as text. Each object starts at the beginning of a line and has its `elements` on one line,
 * because `apply` compares and replaces objects individually.
 */

/**
 * The name of an nftables object. The prefix avoids clashes with keywords: `nft` cannot quote these names, and most
 * releases add keywords. Interface names need no prefix, because they are always quoted.
 */
export type NftName = `sk_${string}`

export function nftChain(name: NftName, lines: readonly string[]): string {
  return nftObject(`chain ${name}`, lines)
}

/** Formats a map. Each element has a form such as `10.0.2.2 : goto sk_svc-web`. */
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
