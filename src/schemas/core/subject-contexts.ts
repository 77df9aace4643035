/** Contexts, as Confluent names them: the subject `:.eu:orders-value` is in the context `.eu`, which has IDs of its own. */

const QUALIFIED = /^:(\.[^:]*):(.*)$/s

/**
 * The context (namespace) of a subject name, such as `.eu` for `:.eu:orders-value`. Empty for the default context, which is also
 * written `:.:`.
 */
export function contextOf(subject: string): string {
  const context = QUALIFIED.exec(subject)?.[1] ?? '.'
  return context === '.' ? '' : context
}

export function withoutContext(subject: string): string {
  return QUALIFIED.exec(subject)?.[2] ?? subject
}

/** Returns the name under which a subject is stored. A subject without a context prefix is placed in `context`. */
export function inContext(subject: string, context: string): string {
  const own = QUALIFIED.test(subject) ? contextOf(subject) : context
  return own === '' ? withoutContext(subject) : `:${own}:${withoutContext(subject)}`
}
