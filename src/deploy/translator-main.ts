// The process in which a manager translates one Compose model. `src/routes/compose/process.ts` starts and ends it.
import type { EngineResponse } from '../client/transport.js'
import { ComposeError } from '../compose/positions.js'
import { errorText, SwarmError } from '../model/errors.js'
import type {
  TranslationJob,
  TranslatorAnswer,
  TranslatorMessage,
  TranslatorQuestion,
} from '../routes/compose/messages.js'
import { translate } from './translate.js'

const send = (message: TranslatorMessage) => process.send?.(message)
/** By the ID of the question. */
const resolvers: ((response: EngineResponse) => void)[] = []

function ask(question: TranslatorQuestion): Promise<EngineResponse> {
  return new Promise((resolve) => send({ id: resolvers.push(resolve) - 1, question }))
}

function refusalOf(error: unknown): Pick<SwarmError, 'code' | 'message' | 'details'> {
  const message = errorText(error)
  if (error instanceof SwarmError) return { code: error.code, message, details: error.details }
  if (!(error instanceof ComposeError)) return { code: 'Internal', message, details: {} }
  return { code: 'InvalidArgument', message, details: { reason: error.reason, field: error.path.join('.') } }
}

process.on('message', (message: TranslationJob | TranslatorAnswer) => {
  if ('id' in message) resolvers[message.id]?.(message)
  else
    translate(message, ask).then(
      (translation) => send({ translation }),
      (error: unknown) => send({ refusal: refusalOf(error) }),
    )
})
