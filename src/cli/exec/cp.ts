import { isAbsolute } from 'node:path'
import { Command } from 'commander'
import { hostOption, outcomeOption, nonEmpty, wholeNumber } from '../flags.js'
import { setFailure, setOutcome } from '../outcome.js'
import { findContainers } from './container.js'
import { runDocker } from './docker.js'
import { connect } from '../target.js'

export const cpCommand = new Command('cp')
  .summary('Copy files to or from a service, on any node')
  .description(
    `Copies a file or a directory out of the first replica, or into all of them. Write one side as SERVICE:PATH. The other is a
local path, or - for a tar archive. A stopped service takes files only into its volumes. Needs the docker CLI, and the role admin.`,
  )
  .argument('<SOURCE>')
  .argument('<TARGET>')
  .option('-a, --archive', 'Keep the owners of the files', false)
  .option('-L, --follow-link', 'Follow a symbolic link in SOURCE', false)
  .option('--index <N>', 'The replica to use', wholeNumber(1))
  .option('--node <NODE>', 'Use the replicas on this node', nonEmpty)
  .addOption(hostOption())
  .addOption(outcomeOption('the names of the containers'))
  .action(async (source, target, { archive, followLink, index, node, format }) => {
    if (target === '-' && format === 'json')
      throw new Error('the archive needs standard output: name a local path, or leave out --format')
    const from = parseServicePath(source)
    const to = parseServicePath(target)
    const remote = from ?? to
    if (remote === undefined || (from && to))
      throw new Error('exactly one side must be SERVICE:PATH. Begin a local path that has a colon with ./')
    const containers = await findContainers(connect(), remote.service, {
      index,
      node,
      copy: { path: remote.path, isWritten: from === undefined },
    })
    if (source === '-' && containers.length > 1)
      throw new Error(
        `${remote.service} has several replicas, but the input lasts for one: add --index or --node`,
      )
    const flags = [`--archive=${archive}`, `--follow-link=${followLink}`]
    const done: string[] = []
    for (const container of from ? containers.slice(0, 1) : containers) {
      const path = `${container}:${remote.path}`
      const paths = from ? [path, target] : [source, path]
      process.exitCode = await runDocker(['cp', ...flags, '--', ...paths])
      if (process.exitCode !== 0)
        return setFailure(new Error(`docker cp has failed for ${container}: see standard error`))
      done.push(container)
      setOutcome({ containers: done })
    }
  })

/** Splits `SERVICE:PATH`. Returns undefined for a local path, by the rule of `docker cp`. */
function parseServicePath(text: string) {
  const [, service, path = ''] = /^([^.:][^:]*):(.*)$/s.exec(text) ?? []
  return service === undefined || isAbsolute(text) ? undefined : { service, path }
}
