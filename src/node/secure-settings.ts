/** The settings that `millrace start --secure` and secured embedded brokers share. */

export const ADMIN_USER = 'admin'
export const LOCAL_HOSTS: readonly string[] = ['localhost', '127.0.0.1', '::1']

export interface LocalSecrets {
  /** The admin user's password. */
  readonly password: string
  readonly clusterSecret: string
  readonly tokenSecret: string
}

/** Returns settings that enable every SASL mechanism, and ACLs that deny everything to all users except the admin. */
export function secureSettings({
  password,
  clusterSecret,
  tokenSecret,
}: LocalSecrets): Record<string, string> {
  return {
    'cluster.secret': clusterSecret,
    'sasl.enabled.mechanisms': 'SCRAM-SHA-256,SCRAM-SHA-512,PLAIN,OAUTHBEARER',
    'sasl.bootstrap.users': `${ADMIN_USER}="${password}"`,
    'sasl.token.secrets': tokenSecret,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': `User:${ADMIN_USER}`,
  }
}
