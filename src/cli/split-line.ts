/** The flags before the command that take no value. */
const switches = /^(-h|--(help|version|dry-run|compatibility|all-resources|no-ansi|verbose))$/

/**
 * Splits a command line before its command.
 * @returns the flags of `skep` itself, those that belong to the command, and the words from the command on.
 */
export function splitLine(line: readonly string[]) {
  const [own, passed, words]: [string[], string[], string[]] = [[], [], [...line]]
  for (let [flag = ''] = words; flag.startsWith('-'); [flag = ''] = words) {
    const isWhole = switches.test(flag) || /^-\w.|=/.test(flag)
    const list = /^(-H|--(host|context|dry-run)(=|$))/.test(flag) ? passed : own
    list.push(...words.splice(0, isWhole ? 1 : 2))
  }
  return { own, passed, words }
}
