import type { Env } from '../../env/env.js'
import type { ShowStep } from '../../deploy/manager-images.js'
import type { Output } from '../output.js'
import { frameMs, ProgressView, secondsText, spinner, type ProgressLine } from '../progress-view.js'

/** Without a terminal, a step is printed only if it takes longer than this. */
const quietMs = 2000
/** Without a terminal, a running step is printed again this often, because some CI systems cancel a silent job. */
const reminderMs = 60_000

/** Shows the steps that run at the moment, such as builds and pulls. On a terminal, each has one line until it ends. */
export function stepProgress(env: Pick<Env, 'after' | 'monotonicMs'>, output: Output): ShowStep {
  const view = new ProgressView(output)
  const shown = new Set<() => ProgressLine>()
  const draw = () => view.show([...shown].map((line) => line()))
  return async (describe, work) => {
    const startMs = env.monotonicMs()
    function line(): ProgressLine {
      const ms = env.monotonicMs() - startMs
      return { text: [spinner(ms), { text: `${secondsText(ms)}  `, style: 'dim' }, { text: describe() }] }
    }
    function report(): void {
      if (view.isLive) {
        shown.add(line)
        draw()
      } else output.write(`${describe()}\n`)
      cancel = env.after(view.isLive ? frameMs : reminderMs, report)
    }
    let cancel = env.after(view.isLive ? frameMs : quietMs, report)
    try {
      return await work()
    } finally {
      cancel()
      if (shown.delete(line)) draw()
    }
  }
}
