import { createSocket } from 'node:dgram'
import { isIPv6 } from 'node:net'
import { seededRandom } from '../fakes/simulated-env.js'
import type { Attack, Attacks } from './fuzz.js'
import { mutateBytes, type Grammar, type Random } from './mutations.js'

const longestDatagram = 65_507

/** Attacks on a UDP port. The clients read nothing, and close before the responses arrive. */
export function datagramAttacks(host: string, port: number, grammar: Grammar): Attacks {
  const send = async (datagrams: readonly Buffer[]) => {
    const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4')
    for (const datagram of datagrams)
      await new Promise((resolve) => socket.send(datagram, port, host, resolve))
    socket.close()
  }
  const inputs = (random: Random, length: number) =>
    Array.from({ length }, () => {
      const input = grammar(random)
      return random() < 0.5 ? mutateBytes(random, input).subarray(0, longestDatagram) : input
    })
  const flood = (name: string, clients: number, datagrams: readonly Buffer[]): Attack => ({
    name,
    run: async (victim) => {
      for (let count = 0; count < clients; count++) await send(datagrams)
      await victim.assertBounded()
    },
  })
  const some = inputs(seededRandom(0), 500)
  return {
    fixed: [
      flood('a flood of datagrams', 10, some),
      flood('a flood of clients', 300, some.slice(0, 2)),
      flood(
        'the shortest and longest datagrams',
        1,
        some.flatMap(() => [Buffer.alloc(0), Buffer.alloc(longestDatagram)]),
      ),
    ],
    random: (random) => {
      const datagrams = inputs(random, 20)
      return {
        name: `datagrams from ${datagrams[0]?.toString('hex', 0, 100)} on`,
        run: () => send(datagrams),
      }
    },
  }
}
