/** Where mirrors keep their own state in the key store. The brokers, the command and the console share these prefixes. */

export const MIRROR_KEY_PREFIX = '__mirror/'
/**
 * The key prefix under which a mirror records the state that it has copied (its ledgers). This is the only part of a mirror's
 * state that grows with the amount copied.
 */
export const MIRROR_LEDGER_PREFIX = `${MIRROR_KEY_PREFIX}copied/`
/**
 * The key that stores the secret salt with which a mirror hashes its records of the state that it has copied. With the salt, a
 * reader could confirm the name of a key that it may not read.
 */
export const MIRROR_SALT_KEY = `${MIRROR_KEY_PREFIX}salt`
