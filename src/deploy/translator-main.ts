// The process in which a manager translates one Compose model into specs. It is a separate process because even a short
// model can take any amount of time and memory. `src/routes/compose/translator.ts` starts and ends it.
import type { EngineResponse } from '../client/transport.js'
import { ComposeError } from '../compose/positions.js'
import { errorText, SwarmError } from '../model/errors.js'
import type {
  Translation,
  TranslationJob,
  TranslatorResponse,
  TranslatorMessage,
  TranslatorQuestion,
} from '../routes/compose/messages.js'
import { translate } from './translate.js'

const send = (message: TranslatorMessage) => process.send?.(message)
/** The callbacks that wait for the parent's responses, indexed by request ID. */
const resolvers: ((response: EngineResponse) => void)[] = []

/** Sends a request to the parent process, skepd, and waits for its response. */
function ask(question: TranslatorQuestion): Promise<EngineResponse> {
  return new Promise((resolve) => {
    const id = resolvers.length
    resolvers.push(resolve)
    send({ id, question })
  })
}

/** Limits notes and warnings. They quote the model's keys, so a small model could otherwise make skepd buffer megabytes. */
const remarkLimits = { remarks: 200, characters: 2000 }

/** Shortens a long message by cutting out the middle, because it starts with a Compose key and ends with the reason. */
function clip(text: string): string {
  const half = remarkLimits.characters / 2
  return text.length <= remarkLimits.characters ? text : `${text.slice(0, half)}…${text.slice(-half)}`
}

function withShortRemarks({ notes, warnings, ...rest }: Translation): Translation {
  const omitted = Math.max(0, warnings.length - remarkLimits.remarks)
  return {
    ...rest,
    notes: notes
      .slice(0, remarkLimits.remarks)
      .map(({ serviceName, text }) => ({ serviceName: clip(serviceName), text: clip(text) })),
    warnings: [
      ...warnings.slice(0, remarkLimits.remarks).map(clip),
      ...(omitted > 0 ? [`${omitted} more warnings are left out`] : []),
    ],
  }
}

function toRefusal(error: unknown): Pick<SwarmError, 'code' | 'message' | 'details'> {
  const message = clip(errorText(error))
  if (error instanceof SwarmError) return { code: error.code, message, details: error.details }
  if (!(error instanceof ComposeError)) return { code: 'Internal', message, details: {} }
  return {
    code: 'InvalidArgument',
    message,
    details: { reason: error.reason, field: clip(error.path.join('.')) },
  }
}

process.on('message', (message: TranslationJob | TranslatorResponse) => {
  if ('id' in message) resolvers[message.id]?.(message)
  else
    translate(message, ask).then(
      (translation) => send({ translation: withShortRemarks(translation) }),
      (error: unknown) => send({ refusal: toRefusal(error) }),
    )
})
