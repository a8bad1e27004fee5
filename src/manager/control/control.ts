import type { Env } from '../../env/env.js'
import type { NotPromise, Tx } from '../../store/store.js'
import { forgetCopies, useCopy } from '../data/choices.js'
import { membersInStore, type ControlContext } from './context.js'
import type { Control } from './interface.js'
import { rotateKeys } from './keys.js'
import { findNode } from './lookup.js'
import { createNetwork, removeNetwork } from './networks.js'
import { removeNode, updateNode } from './nodes.js'
import { createFile, removeFile, updateFile } from './secrets.js'
import { createService } from './services/create.js'
import { runJob } from './services/cron.js'
import { removeService } from './services/remove.js'
import { rollbackService, updateService } from './services/update.js'
import { requestRebalance, operateService, operateStack } from './services/operate.js'
import { deployStack } from './stacks/deploy.js'
import { acknowledgeProblem, noteBackup, updateSwarm } from './swarm.js'
import { addUser, changeGrants, removeUser, uploadImage } from './users.js'
import { cancelVolumeMove, moveVolume } from './volume-moves.js'
import { createVolume, removeVolume, updateVolume } from './volumes.js'
import { noteWitnessCheck } from './witness.js'
import { removeStack } from './stacks/prune.js'
import { changeOrPreview } from './dry-run.js'
import { drainNode } from './drain.js'
import { cancelOperation } from '../operations/operations.js'

/** The writes that features implement: see `ControlPart.writes`. */
type FeatureWrite =
  | 'setBackupTarget'
  | 'startBackup'
  | 'startDrill'
  | 'restoreVolume'
  | 'restoreSet'
  | 'restoreLostData'
  | 'changeVariables'
  | 'createStackCopy'
  | 'inviteUser'
  | 'registerPasskey'
  | 'signIn'
  | 'signOut'

export type ControlOptions = Partial<Omit<ControlContext, 'env' | 'store'>>

/**
 * Implements `Control` on a store. Writes succeed only on the leader's store.
 * @param options if `findLocalNetwork` is omitted, lookups ignore the local engine's networks. If `members` is omitted,
 * every manager in the store counts as a Raft member. If `credentials` is omitted, external CAs cannot be used.
 */
export function createControl(
  env: Env,
  store: ControlContext['store'],
  options: ControlOptions = {},
): Control {
  const context: ControlContext = {
    ...options,
    env,
    store,
    findLocalNetwork: options.findLocalNetwork ?? (() => Promise.resolve(undefined)),
    members: options.members ?? membersInStore(store),
    parts: options.parts ?? [],
  }

  /** Turns a function that changes a transaction into a method of `Control`. */
  function inTransaction<Args, Result>(
    write: (tx: Tx, args: Args, context: ControlContext) => NotPromise<Result>,
  ) {
    return (args: Args) => store.update<Result>((tx) => write(tx, args, context))
  }

  /** Like `inTransaction`, for a write that has a dry run, and no result. */
  function withDryRun<Args extends { readonly dryRun?: boolean }>(
    write: (tx: Tx, args: Args, context: ControlContext) => void,
  ) {
    return async (args: Args) =>
      void (await changeOrPreview(context, args.dryRun, (tx) => write(tx, args, context)))
  }

  const core: Omit<Control, FeatureWrite> = {
    createService: (args) => createService(context, args),
    updateService: (args) => updateService(context, args),
    rollbackService: (args) => rollbackService(context, args),
    runJob: inTransaction(runJob),
    operateService: (args) => operateService(context, args),
    removeService: (args) => changeOrPreview(context, args.dryRun, (tx) => removeService(tx, args)),
    requestRebalance: (args) => requestRebalance(context, args),
    updateNode: (args) => updateNode(context, args),
    removeNode: withDryRun(removeNode),
    createNetwork: (args) => createNetwork(context, args),
    removeNetwork: withDryRun(removeNetwork),
    createSecret: ({ spec }) => createFile(context, 'secret', spec),
    updateSecret: (args) => store.update((tx) => updateFile(context, tx, 'secret', args)),
    removeSecret: withDryRun((tx, { id }) => removeFile(context.parts, tx, 'secret', id)),
    createConfig: ({ spec }) => createFile(context, 'config', spec),
    updateConfig: (args) => store.update((tx) => updateFile(context, tx, 'config', args)),
    removeConfig: withDryRun((tx, { id }) => removeFile(context.parts, tx, 'config', id)),
    createVolume: (args) => createVolume(context, args),
    updateVolume: inTransaction(updateVolume),
    removeVolume: withDryRun(removeVolume),
    moveVolume: inTransaction(moveVolume),
    cancelVolumeMove: inTransaction(cancelVolumeMove),
    cancelOperation: ({ id }) => store.update((tx) => cancelOperation(context.operationKinds ?? [], tx, id)),
    drainNode: inTransaction(drainNode),
    useVolume: (args) => store.update((tx) => useCopy(tx, { ...args, nodeId: findNode(tx, args.nodeId).id })),
    forgetVolume: ({ name, node }) => store.update((tx) => ({ forgotten: forgetCopies(tx, name, node) })),
    deployStack: (args) => deployStack(context, args),
    operateStack: (args) => operateStack(context, args),
    removeStack: (args) => removeStack(context, args),
    acknowledgeProblem: inTransaction(acknowledgeProblem),
    noteBackup: inTransaction(noteBackup),
    noteWitnessCheck: inTransaction(noteWitnessCheck),
    rotateKeys: inTransaction(rotateKeys),
    addUser: (args) => addUser(context, args),
    removeUser: inTransaction(removeUser),
    changeGrants: inTransaction(changeGrants),
    uploadImage: inTransaction(uploadImage),
    noteRequest: () => Promise.resolve(),
    updateSwarm: (args) => updateSwarm(context, args),
  }
  for (const part of context.parts) Object.assign(core, part.writes?.(context))
  return core as Control
}
