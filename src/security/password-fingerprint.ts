/** Identifies a password of the settings in the metadata log, so that it stops working when its user is deleted. */
import { toBase64 } from '../base/base64.ts'
import type { Cryptography } from '../env/crypto.ts'
import { toBytes } from './sasl/mechanism.ts'
import { ITERATIONS_MIN } from './sasl/scram.ts'

/** Stands for the fingerprint of every password. A controller stores it if it cannot know the brokers' settings. */
export const ANY_PASSWORD = '*'

export async function fingerprintOf(
  cryptography: Cryptography,
  user: string,
  password: string,
): Promise<string> {
  return toBase64(
    await cryptography.pbkdf2('SHA-256', toBytes(password), toBytes(`retired ${user}`), ITERATIONS_MIN),
  )
}
