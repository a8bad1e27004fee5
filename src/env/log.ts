import { asError } from './as-error.js'

/**
 * Structured log, shaped like pino: fields first, then the message. Secrets never go into either. The field `err` takes
 * any thrown value.
 */
export interface Logger {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
  /** A logger that adds `fields` to every line. */
  child(fields: object): Logger
}

/** The options of all pino loggers. They write only an error's message, because its other fields may hold secrets. */
export const logOptions = { base: null, serializers: { err: (error: unknown) => asError(error).message } }

export const silentLog: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => silentLog,
}
