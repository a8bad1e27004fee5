// Makes `skep witness` a member of a swarm. A witness is a node that votes in Raft, but stores none of the swarm's
// data.

import { certificateIdentity, KeyReadWriter, type LoadOutcome } from '../../ca/index.js'
import type { IoEnv } from '../../env/io.js'
import { defaultClusterPort, formatHostPort, parseHostPort } from '../cluster-port/addresses.js'
import { joinCluster } from '../membership/certificates.js'
import { planJoin } from '../setup/join-request.js'
import { Membership } from '../membership/membership.js'
import type { WitnessDirectory, WitnessState } from './witness-directory.js'

/** The flags of `skep witness`. Token and manager are needed only at the first start. */
export type AdmissionOptions = Readonly<
  Partial<Record<'joinToken' | 'manager' | 'listenAddr' | 'advertiseAddr', string | undefined>>
>

type Admission = Pick<Membership<WitnessState>, 'keys' | 'state'>

/**
 * Loads the witness's membership from its directory or, at the first start, joins the swarm.
 * @throws {Error} if required flags are missing, the files are damaged, or the managers refuse.
 */
export async function admit(
  env: IoEnv,
  directory: WitnessDirectory,
  options: AdmissionOptions,
  signal: AbortSignal,
): Promise<Membership<WitnessState>> {
  const loaded = await KeyReadWriter.load(env.files, directory.certificates)
  let admission = load(directory, loaded, options)
  admission ??= await join(env, directory, options, signal)
  const { keys, state } = admission
  return new Membership(env, keys, state, (next) => directory.writeState(next))
}

function load(
  directory: WitnessDirectory,
  loaded: LoadOutcome,
  options: AdmissionOptions,
): Admission | undefined {
  const state = directory.readState()
  if (state === undefined || loaded.state === 'missing') return undefined
  if (loaded.state !== 'loaded') throw new Error(`the key in ${directory.certificates} is locked`)
  if (certificateIdentity(loaded.keys.certificate).role !== 'witness') {
    throw new Error(`${directory.certificates} holds the certificate of a node that is not a witness`)
  }
  const { listenAddr, advertiseAddr } = options
  const listen = addDefaultPort(listenAddr) ?? state.listenAddr
  const moved = {
    ...state,
    listenAddr: listen,
    advertiseAddr: addDefaultPort(advertiseAddr) ?? state.advertiseAddr,
  }
  return { keys: loaded.keys, state: moved }
}

async function join(
  env: IoEnv,
  directory: WitnessDirectory,
  { joinToken, manager, listenAddr, advertiseAddr }: AdmissionOptions,
  signal: AbortSignal,
): Promise<Admission> {
  if (joinToken === undefined || manager === undefined) {
    throw new Error(`${directory.path} holds no witness yet: --join-token and --manager are needed to join`)
  }
  const request = {
    ListenAddr: listenAddr ?? `0.0.0.0:${defaultClusterPort}`,
    AdvertiseAddr: advertiseAddr ?? '',
    RemoteAddrs: [manager],
    JoinToken: joinToken,
  }
  const plan = planJoin(request, undefined, env.network.interfaces())
  const state = {
    listenAddr: plan.state.listenAddr,
    advertiseAddr: plan.state.advertiseAddr,
    managers: [{ addr: formatHostPort(plan.address) }],
  }
  // Write the state before the certificate, because a certificate on disk marks the join as complete.
  directory.create()
  await directory.writeState(state)
  const { keys } = await joinCluster(env, directory, { ...plan, witness: true }, signal)
  return { keys, state }
}

function addDefaultPort(address: string | undefined): string | undefined {
  if (address === undefined) return undefined
  const parsed = parseHostPort(address, defaultClusterPort)
  if (parsed === undefined) throw new Error(`invalid address ${JSON.stringify(address)}`)
  return formatHostPort(parsed)
}
