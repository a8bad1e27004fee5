// Events on the hosts, which affect all scenes at once. Outages hit the second host.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Server } from '../../lib/hosts/server.js'
import type { Lab } from './lab.js'

const onAll = (act: (server: Server) => Promise<unknown>) => (lab: Lab) => Promise.all(lab.servers.map(act))

/** Gives the tasks of the pool a node to move to, and then takes theirs away. */
const outage = (act: (server: Server, lab: Lab) => Promise<unknown>) => async (lab: Lab) => {
  await lab.updateNode(3, '--label-add pool=yes')
  await act(lab.server(2), lab)
}

/** Flushes first. Otherwise chance would decide which side loses the images and files of the last seconds. */
const cutPower = (server: Server) => server.sh('sync -f /srv').then(() => server.cutPower())

export const events = {
  'a minute passes': () => sleep(65_000),
  'nightly prune': (lab) => lab.ok('on_each_host docker system prune --all --force --filter label!=keep'),
  'Docker restarts': onAll(({ host }) => host.restartEngine()),
  reboot: onAll((server) => server.shutDown().then(() => server.boot())),
  'power failure': async (lab) => {
    await onAll(cutPower)(lab)
    await onAll((server) => server.boot())(lab)
  },

  'a node is drained': outage((_, lab) => lab.updateNode(2, '--availability drain')),
  'the node is activated': (lab) => lab.updateNode(2, '--availability active'),
  'the daemons of a host stop': outage((server) => server.stopDaemons()),
  'a host dies': outage(cutPower),
  'a host shuts down': outage((server) => server.shutDown()),
  'the host boots': (lab) => lab.server(2).boot(),
  'the host joins again': async (lab) => {
    await lab.ok(`docker -H ${lab.server(2).dockerHost} swarm leave`)
    await lab.join(2)
    await lab.updateNode(2, '--label-add pinned=yes --label-add pool=yes')
  },
  'the node is removed': async (lab) => {
    await lab.ok(`docker node rm --force ${lab.nodeName(2)}`)
    await lab.updateNode(3, '--label-add pinned=yes')
  },
} satisfies Record<string, (lab: Lab) => Promise<unknown>>

export type EventName = keyof typeof events

export const routines: readonly EventName[] = [
  'a minute passes',
  'reboot',
  'nightly prune',
  'Docker restarts',
  'power failure',
]

/** How each outage begins and ends. */
export const outages: readonly (readonly [EventName, EventName])[] = [
  ['the daemons of a host stop', 'the node is removed'],
  ['a node is drained', 'the node is activated'],
  ['a node is drained', 'the host joins again'],
  ['a host dies', 'the host boots'],
  ['a host shuts down', 'the host boots'],
]
