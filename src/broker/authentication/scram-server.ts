/** The broker's side of SCRAM (RFC 5802), without channel binding. */
import { toBase64 } from '../../base/base64.ts'
import type { Cryptography } from '../../env/crypto.ts'
import { invalidCredentials, SaslError, toBytes } from '../../security/sasl/mechanism.ts'
import { parseClientFinal, parseClientFirst } from '../../security/sasl/messages.ts'
import { xor, type ScramVariant } from '../../security/sasl/scram.ts'
import type { CredentialStore } from './credential-store.ts'
import type { SaslStep } from './server-mechanism.ts'

export function scramServer(
  cryptography: Cryptography,
  credentials: Pick<CredentialStore, 'find'>,
  variant: ScramVariant,
  serverNonce: string,
): SaslStep {
  const { hash } = variant
  return async (firstMessage) => {
    const first = parseClientFirst(firstMessage)
    const { user } = first
    const { salt, iterations } = await credentials.find(user, variant)
    const nonce = first.nonce + serverNonce
    const challenge = `r=${nonce},s=${toBase64(salt)},i=${iterations}`

    const next: SaslStep = async (finalMessage) => {
      const final = parseClientFinal(finalMessage)
      // Older versions of librdkafka put their own nonce in front of the combined nonce, so accept that form too.
      if (final.nonce !== nonce && final.nonce !== first.nonce + nonce)
        throw new SaslError('the SCRAM nonce does not match', user)
      if (final.header !== first.header) throw new SaslError('the SCRAM channel binding does not match', user)
      // The credential may have been changed or deleted since the challenge.
      const { storedKey, serverKey } = await credentials.find(user, variant)
      const transcript = toBytes(`${first.body},${challenge},${final.withoutProof}`)
      const clientKey = xor(final.proof, await cryptography.hmac(hash, storedKey, transcript))
      if (!(await cryptography.isEqual(await cryptography.digest(hash, clientKey), storedKey)))
        throw invalidCredentials(user)
      const signature = await cryptography.hmac(hash, serverKey, transcript)
      return { reply: toBytes(`v=${toBase64(signature)}`), principal: { name: user } }
    }

    return { reply: toBytes(challenge), next }
  }
}
