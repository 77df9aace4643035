/** Lets a pino logger serve as a `Logger`. Its methods have the same names, but it drops fields that follow the message. */
import type { LogFields, Logger } from '../env/index.ts'

type PinoLogger = Record<keyof Logger, (fields: object, message: string) => void>

/** Wraps a pino logger. Any other logger is returned unchanged. */
export function adaptLogger(logger: Logger): Logger {
  if (!isPino(logger)) return logger
  const pino: PinoLogger = logger
  // The method is looked up for each call, because pino replaces it when its level changes.
  const method = (level: keyof Logger) => (message: string, fields?: LogFields) => {
    const { error, ...rest } = fields ?? {}
    // pino serializes only an error that is named `err`.
    pino[level](error === undefined ? rest : { ...rest, err: error }, message)
  }
  return { debug: method('debug'), info: method('info'), warn: method('warn'), error: method('error') }
}

/** Recognizes pino by `levels.values`. winston and loglevel have `levels` too, but as a flat table. */
function isPino(logger: Logger): logger is Logger & PinoLogger {
  const { levels } = logger as { readonly levels?: { readonly values?: unknown } | null }
  return typeof levels?.values === 'object'
}
