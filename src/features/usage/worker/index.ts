import { handle } from '../../../wire/rpc/index.js'
import type { NewWorkerPart } from '../../../worker/agent/part.js'
import { historyCall, marksCall, usageCall } from '../calls.js'
import { NodeUsage } from '../node-usage.js'
import { readHistory } from '../read-history.js'
import { HistoryFiles } from './history-files.js'
import { UsageSampler } from './sampler.js'

/** A crash of the host loses the samples of this long. */
const saveEveryMs = 60_000

export const usageOnWorker: NewWorkerPart = (context) => {
  const { env, executor, tasks, stopping, swarmDirectory } = context
  const sampler = new UsageSampler(env, executor.meter, tasks, () => context.countTraffic())
  const files = new HistoryFiles(env, swarmDirectory, sampler.history)
  const shared = new NodeUsage(sampler)
  let cancelSave: (() => void) | undefined
  stopping.addEventListener('abort', () => {
    sampler.stop()
    cancelSave?.()
  })

  function saveLater(): void {
    if (!stopping.aborted) cancelSave = env.after(saveEveryMs, () => void files.save().then(saveLater))
  }
  async function start(): Promise<void> {
    await files.load()
    if (stopping.aborted) return
    sampler.start()
    await files.save()
    saveLater()
  }

  return {
    calls: () => [
      handle(usageCall, ({ serviceIds }) => sampler.report(serviceIds)),
      handle(historyCall, async (request) => {
        await files.load()
        return readHistory(env, sampler.history, files.starts, request)
      }),
      handle(marksCall, ({ sinceMs, untilMs }) => shared.listMarks?.(sinceMs, untilMs) ?? []),
    ],
    start: () => void start(),
    save: () => files.save(),
    shared,
  }
}
