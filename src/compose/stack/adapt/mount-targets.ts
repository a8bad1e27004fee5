import type { Adaptation } from '../report.js'

/** Refuses relative mount targets. Managers would accept them, and the tasks would then fail on the nodes. */
export const checkMountTargets: Adaptation = (model, report) => {
  for (const [key, { volumes = [], tmpfs = [] }] of Object.entries(model.services)) {
    const targets = { volumes: volumes.map(({ target }) => target), tmpfs }
    for (const [list, paths] of Object.entries(targets)) {
      for (const [at, path] of paths.entries()) {
        // Also accept a path that starts with `{{`, because the template may expand to an absolute path.
        if (/^(\/|\{\{)/.test(path)) continue
        const remedy = /^[a-z]:\//i.test(path)
          ? 'one letter and a colon mean a Windows drive, so give the volume a longer name'
          : 'start it with /'
        report.refuse(
          ['services', key, list, String(at)],
          `${path} is not an absolute path in the container; ${remedy}`,
        )
      }
    }
  }
  return model
}
