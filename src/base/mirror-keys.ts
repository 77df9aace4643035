/** Where mirrors keep their own state in the key store. The brokers, the command and the console share these prefixes. */

export const MIRROR_KEY_PREFIX = '__mirror/'
/** The part of that state that grows with what is copied. */
export const MIRROR_LEDGER_PREFIX = `${MIRROR_KEY_PREFIX}copied/`
/** The secret of the ledgers' digests. With it, a reader could confirm the name of a key that it is denied. */
export const MIRROR_SALT_KEY = `${MIRROR_KEY_PREFIX}salt`
