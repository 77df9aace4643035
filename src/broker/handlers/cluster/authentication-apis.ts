/** The SASL and SCRAM credential APIs. Logins are handled before the dispatcher, in `authentication/sasl-gate.ts`. */
import { outcomeOf, repeated, SUCCESS } from '../../../controller/operation.ts'
import { errorCode } from '../../../protocol/errors.ts'
import type { Handler } from '../../services.ts'
import { anyBroker, READ_ONLY } from '../api-declaration.ts'
import { CLUSTER_DENIED, unrestricted } from '../rule.ts'
import { onCluster } from './cluster-rules.ts'
import { controllerApi } from './controller-apis.ts'
import { BY_REQUEST, BY_STATE, FIXED } from '../api-limits.ts'
import { configuredUsers } from '../../authentication/configured-users.ts'

const describeUserScramCredentials: Handler<'DescribeUserScramCredentials'> = (services, { users }) => {
  const stored = services.image().scramCredentials
  const requested = (users ?? []).map(({ name }) => name)
  const duplicates = repeated(requested)
  const names = requested.length > 0 ? new Set(requested) : stored.keys()
  const results = Array.from(names, (user) => {
    const credentials = stored.get(user)
    if (duplicates.has(user))
      return {
        user,
        ...outcomeOf('DUPLICATE_RESOURCE', 'The request names the user twice'),
        credentialInfos: [],
      }
    if (credentials === undefined)
      return { user, ...outcomeOf('RESOURCE_NOT_FOUND', 'The user has no credentials'), credentialInfos: [] }
    const credentialInfos = Array.from(credentials, ([mechanism, { iterations }]) => ({
      mechanism,
      iterations,
    }))
    return { user, ...SUCCESS, credentialInfos }
  })
  return { ...SUCCESS, results }
}

export const authenticationApis = {
  SaslHandshake: anyBroker<'SaslHandshake'>(
    unrestricted,
    () => ({
      errorCode: errorCode('ILLEGAL_SASL_STATE'),
      mechanisms: [],
    }),
    {
      limits: FIXED,
      retryError: 'REQUEST_TIMED_OUT',
      isReadOnly: false,
      audit: 'audited by its handler',
    },
  ),
  SaslAuthenticate: anyBroker<'SaslAuthenticate'>(
    unrestricted,
    () => ({
      ...outcomeOf('ILLEGAL_SASL_STATE', 'Cannot authenticate: no SASL exchange is in progress'),
      authBytes: new Uint8Array(0),
    }),
    {
      limits: FIXED,
      retryError: 'REQUEST_TIMED_OUT',
      isReadOnly: false,
      audit: 'audited by its handler',
    },
  ),
  DescribeUserScramCredentials: anyBroker(
    onCluster<'DescribeUserScramCredentials'>('DESCRIBE', ({ users }) => ({
      ...CLUSTER_DENIED,
      results: (users ?? []).map(({ name }) => ({ user: name, ...CLUSTER_DENIED, credentialInfos: [] })),
    })),
    describeUserScramCredentials,
    {
      limits: BY_STATE,
      retryError: 'REQUEST_TIMED_OUT',
      ...READ_ONLY,
    },
  ),
  // Exporting the stored SCRAM keys needs ALTER on the cluster, which already allows replacing every password.
  ExportCredentials: anyBroker<'ExportCredentials'>(
    onCluster('ALTER', () => ({ ...CLUSTER_DENIED, credentials: [] })),
    ({ image, config }, { users }) => ({
      ...SUCCESS,
      configuredUsers: configuredUsers(config),
      credentials: [...new Set(users ?? image().scramCredentials.keys())].flatMap((name) =>
        Array.from(image().scramCredentials.get(name) ?? [], ([mechanism, credential]) => ({
          ...credential,
          name,
          mechanism,
        })),
      ),
    }),
    {
      limits: BY_STATE,
      retryError: 'REQUEST_TIMED_OUT',
      isReadOnly: false,
      audit: (_, { errorCode, credentials }) => [{ credentialCount: credentials.length, errorCode }],
    },
  ),
  AlterUserScramCredentials: controllerApi('AlterUserScramCredentials', 'ALTER', {
    limits: BY_REQUEST,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ deletions }, { results }) => {
      const deleted = new Set(deletions.map(({ name }) => name))
      return results.map(({ user, errorCode }) => ({
        user,
        action: deleted.has(user) ? 'delete' : 'set',
        errorCode,
      }))
    },
  }),
}
