import { Command } from 'commander'
import { call } from '../../../routes/call.js'
import { hostOption, outcomeOption } from '../../../cli/flags.js'
import { setOutcome } from '../../../cli/outcome.js'
import { connect } from '../../../cli/target.js'

const testCommand = new Command('test')
  .summary('Send a test message')
  .description(
    'Sends a message from this manager to each URL of skep.notify. Fails unless all receivers accept it.',
  )
  .addOption(hostOption())
  .addOption(outcomeOption('the receivers'))
  .action(async () => {
    const result = await call(connect(), 'POST /skep/v1/notify/test')
    setOutcome(result)
    const { receiver, receivers = [receiver] } = result
    for (const name of receivers) console.log(`${name} has accepted a test message.`)
  })

export const notifyCommand = new Command('notify')
  .summary('Try the notifications about problems')
  .description(
    `After 'skep label skep.notify=URL', the swarm sends a message when 'skep status' gains or loses a problem that has
lasted a minute. The label takes one or more of these URLs, separated by spaces:

  smtp://USER:PASSWORD@HOST:587/?from=ADDRESS&to=ADDRESS
  ntfy://HOST/TOPIC
  telegram://TOKEN@telegram?chats=CHAT
  discord://TOKEN@ID
  slack://hook:T000-B000-TOKEN@webhook
  https://HOST/PATH`,
  )
  .helpCommand(false)
  .addCommand(testCommand)
