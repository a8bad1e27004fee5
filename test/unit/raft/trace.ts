import type { Entry, Member, Message } from '../../../src/raft/core/index.js'
import { CoreNetwork, coreOf, learner, voter } from './core-network.js'

/** The commands of a trace file. Each receives the words that follow its name. */
const commands: Readonly<Record<string, (net: CoreNetwork, words: readonly string[]) => void>> = {
  elect: (net, [id = '']) => net.elect(id),
  tick: (net, [id = '', count = '1']) => net.tick(id, Number(count)),
  propose: (net, [id = '', text = '']) => void net.propose(id, text),
  transfer: (net, [from = '', to = '']) => {
    net.core(from).transferLeadership(to)
    net.settle()
  },
  isolate: (net, ids) => net.isolate(...ids),
  heal: (net) => net.heal(),
}

/**
 * Replays a trace. Each block has comments and a command, then `----`, then the command's effects. The first command
 * lists the members: `members a b c=learner d=witness`.
 * @returns the same text, with the effects that the commands have now.
 */
export function playTrace(text: string): string {
  let net = new CoreNetwork([])
  const played = text
    .trim()
    .split('\n\n')
    .map((block) => {
      const [input = ''] = block.split('\n----')
      const [command = '', ...words] = input.split('\n').at(-1)?.split(' ') ?? []
      if (command !== 'members') return [input, '----', ...effectsOf(net, () => run(net, command, words))]
      const members = words.map(memberOf)
      net = new CoreNetwork(members.map(({ id }) => coreOf(id, members)))
      return [input, '----', ...statesOf(net)]
    })
  return `${played.map((lines) => lines.join('\n')).join('\n\n')}\n`
}

function run(net: CoreNetwork, name: string, words: readonly string[]): void {
  const command = commands[name]
  if (command === undefined) throw new Error(`unknown command: ${name}`)
  command(net, words)
}

function memberOf(word: string): Member {
  const [id = '', kind] = word.split('=')
  if (kind === 'learner') return learner(id)
  return kind === 'witness' ? { ...voter(id), witness: true } : voter(id)
}

/** Runs `act`, and lists the messages sent, then the entries applied, then the role changes. */
function effectsOf(net: CoreNetwork, act: () => void): readonly string[] {
  const states = statesOf(net)
  const applied = new Map([...net.applied].map(([id, entries]) => [id, entries.length]))
  const sent = net.sent.length
  act()
  const counts = new Map<string, number>()
  for (const message of net.sent.slice(sent)) {
    const text = messageText(message) + (net.delivers(message) ? '' : ' (lost)')
    counts.set(text, (counts.get(text) ?? 0) + 1)
  }
  return [
    ...[...counts].map(([text, count]) => (count === 1 ? text : `${text} (${count} times)`)),
    ...[...net.applied].flatMap(([id, entries]) => {
      const added = entries.slice(applied.get(id))
      return added.length === 0 ? [] : [`${id} applies ${added.map(entryText).join(', ')}`]
    }),
    ...statesOf(net).filter((state) => !states.includes(state)),
  ]
}

function statesOf(net: CoreNetwork): readonly string[] {
  return [...net.cores.values()].map(({ id, role, term }) => `${id} is ${role} in term ${term}`)
}

/** Formats an entry as index, term and text: `2/1 x`. A witness's entries have no text. */
function entryText({ index, term, kind, data }: Entry): string {
  return `${index}/${term} ${kind === 'data' ? Buffer.from(data).toString() || '-' : kind}`
}

function messageText(message: Message): string {
  const { from, to, term, type, ...rest } = message
  const details = Object.entries(rest).map(([name, value]) => {
    if (name === 'entries') return `entries=[${(value as readonly Entry[]).map(entryText).join(', ')}]`
    return `${name}=${typeof value === 'object' ? JSON.stringify(value) : String(value)}`
  })
  return [`${from} -> ${to} ${type} term=${term}`, ...details].join(' ')
}
