import { Command } from 'commander'
import { DaemonClient } from '../../client/daemon-client.js'
import type { Examination } from '../../routes/schema/types.js'
import { formatOption, hostOption } from '../flags.js'
import { examinationText, resultOf } from './text.js'

export const doctorCommand = new Command('doctor')
  .summary('Check this node or all nodes, and say how to fix faults')
  .description(
    `Checks this node: its engine, disk, network, and connection to the swarm. Each check prints what it measured and, if
something is wrong, how to fix it. Exits with 1 if a check failed.`,
  )
  .option('-a, --all', 'Examine all nodes. Only on managers')
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or what /skep/v1/doctor answers'))
  .action(async ({ all, host, format }) => {
    const path = `/skep/v1/doctor${all ? '?all=true' : ''}`
    const examination = (await new DaemonClient(host).json('GET', path)) as Examination
    console.log(format === 'json' ? JSON.stringify(examination, undefined, 2) : examinationText(examination))
    if (resultOf(examination) === 'fail') process.exitCode = 1
  })
