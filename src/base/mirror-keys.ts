/** Where mirrors keep their own state in the key store. The brokers, the command and the console share these prefixes. */

export const MIRROR_KEY_PREFIX = '__mirror/'
/** The prefix of a mirror's ledgers: the part of its state that grows with the amount copied. */
export const MIRROR_LEDGER_PREFIX = `${MIRROR_KEY_PREFIX}copied/`
/**
 * The key of the secret salt for the digests in a mirror's ledgers (its records of the state that it has copied). With the salt,
 * a reader could confirm the name of a key that it may not read.
 */
export const MIRROR_SALT_KEY = `${MIRROR_KEY_PREFIX}salt`
