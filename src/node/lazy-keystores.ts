/** Loads the keystore reader on first use, so that clients without keystores do not pay for it. */
import type { KeystoreSources, LoadedKeystores } from '../env/tls.ts'

/** Reads PEM or PKCS#12 stores into `credentials` for the client option `tls`. Rejects if a store is unreadable or invalid. */
export async function loadKeystores(sources: KeystoreSources): Promise<LoadedKeystores> {
  return (await import('../env/node/tls/keystores.ts')).loadKeystores(sources)
}
