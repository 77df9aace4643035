/**
 * The files of `millrace start --secure`. The CA and the secrets are created once. The broker certificate is issued at
 * every start, so that it follows the host names.
 */
import { absolutePath } from '../env/node/absolute-path.ts'
import { readWhole, writeAtomically } from '../log/fs/atomic-file.ts'
import { ADMIN_USER, LOCAL_HOSTS, secureSettings } from './secure-settings.ts'

const SECRET_FIELDS = ['password', 'clusterSecret', 'tokenSecret', 'cert', 'key'] as const
type StoredSecrets = Readonly<Record<(typeof SECRET_FIELDS)[number], string>>

export interface LocalSecurity {
  /** Broker settings for a `SASL_SSL` listener with ACLs. They contain secrets. */
  readonly settings: Readonly<Record<string, string>>
  readonly caFile: string
  /** The name of the admin user, which is a super user. */
  readonly username: string
  readonly password: string
}

/**
 * Creates or reuses a local CA, a broker certificate and an admin user in `directory`, readable only by its owner.
 *
 * @param hosts - Names and addresses for the certificate, in addition to loopback.
 * @throws {Error} If the directory cannot be written, or its `secrets.json` is invalid.
 */
export async function prepareLocalSecurity(
  directory: string,
  hosts: readonly string[] = [],
): Promise<LocalSecurity> {
  const { createAuthority, issueCertificate } = await import('../env/node/tls/local-ca.ts')
  const { nodeEnv } = await import('../env/node/index.ts')
  const { files, random } = nodeEnv()
  const root = absolutePath(directory)
  const write = (name: string, text: string): Promise<void> =>
    writeAtomically(files, root, name, [new TextEncoder().encode(text)])
  await files.makeDirectory(root)
  const stored = await readWhole(files, `${root}/secrets.json`)
  const secrets =
    stored === null
      ? {
          password: random.uuid(),
          clusterSecret: random.uuid(),
          tokenSecret: random.uuid() + random.uuid(),
          ...(await createAuthority()),
        }
      : parseSecrets(stored, `${root}/secrets.json`)
  if (stored === null) await write('secrets.json', `${JSON.stringify(secrets, null, 2)}\n`)
  const { cert, key } = await issueCertificate(secrets, 'CN=broker', {
    hosts: [...new Set([...LOCAL_HOSTS, ...hosts])],
  })
  await write('ca.pem', secrets.cert)
  await write('broker.pem', key + cert)
  const caFile = `${root}/ca.pem`
  return {
    settings: {
      ...secureSettings(secrets),
      'ssl.keystore.location': `${root}/broker.pem`,
      'ssl.truststore.location': caFile,
    },
    caFile,
    username: ADMIN_USER,
    password: secrets.password,
  }
}

function parseSecrets(bytes: Uint8Array, path: string): StoredSecrets {
  try {
    const parsed = JSON.parse(new TextDecoder().decode(bytes)) as Record<string, unknown>
    if (SECRET_FIELDS.every((field) => typeof parsed[field] === 'string')) return parsed as StoredSecrets
  } catch {
    // Drop the parser's error, because its message would quote the file's secrets.
  }
  throw new Error(
    `Cannot read ${path}: it is corrupt. Restore it, or delete it to create a new CA and admin password`,
  )
}
