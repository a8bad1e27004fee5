import { Command } from 'commander'
import { call } from '../../../routes/call.js'
import { hostOption } from '../../../cli/flags.js'
import { connect } from '../../../cli/target.js'

const testCommand = new Command('test')
  .summary('Send a test message')
  .description(
    'Posts a message from this manager to the URL of skep.notify. Fails unless the receiver accepts it.',
  )
  .addOption(hostOption())
  .action(async () => {
    const { receiver } = await call(connect(), 'POST /skep/v1/notify/test')
    console.log(`${receiver} has accepted a test message.`)
  })

export const notifyCommand = new Command('notify')
  .summary('Try the notifications about problems')
  .description(
    `After \`skep label skep.notify=URL\`, the swarm posts to that URL when \`skep status\` gains or loses a problem that
has lasted a minute. Slack and Mattermost accept the messages.`,
  )
  .helpCommand(false)
  .addCommand(testCommand)
