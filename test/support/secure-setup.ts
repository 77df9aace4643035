/** Certificates on disk and the settings for secured broker processes: SASL_SSL on the listener `any`, with ACLs. */
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createTestSecurity } from '../../src/node/test-security.ts'

export async function secureSetup(directory: string) {
  const { security, settings: inline } = await createTestSecurity()
  const {
    'ssl.keystore.key': key,
    'ssl.keystore.certificate.chain': cert,
    'ssl.truststore.certificates': ca,
    ...rest
  } = inline as Record<string, string>
  const caFile = join(directory, 'ca.pem')
  const keystoreFile = join(directory, 'broker.pem')
  await mkdir(directory, { recursive: true })
  await writeFile(caFile, ca!)
  await writeFile(keystoreFile, key! + cert!, { mode: 0o600 })
  const settings: Record<string, string> = {
    ...rest,
    'ssl.keystore.location': keystoreFile,
    'ssl.truststore.location': caFile,
  }
  return { ...security, settings, caFile, keystoreFile }
}
