/** Settings of the authorizer and of client quotas. */
import { booleanConfig, defineConfig, intConfig } from '../../metadata/config-table.ts'

export const STANDARD_AUTHORIZER = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'

export const authorizationSettingsShape = {
  authorizerClassName: defineConfig(
    {
      name: 'authorizer.class.name',
      fallback: '',
      update: 'read-only',
      documentation:
        "The name of Kafka's StandardAuthorizer enforces ACLs; no class is loaded. With logins or stored ACLs it must be set, if only to the empty value.",
    },
    'string',
    `${STANDARD_AUTHORIZER} or empty`,
    (text) => (text === '' || text === STANDARD_AUTHORIZER ? text : undefined),
  ),
  superUsers: defineConfig(
    {
      name: 'super.users',
      fallback: '',
      update: 'read-only',
      documentation: 'Principals to which ACLs do not apply.',
    },
    'string',
    'principals separated by semicolons, such as User:admin;User:ops',
    (text): readonly string[] | undefined => {
      const principals = text
        .split(';')
        .map((part) => part.trim())
        .filter((part) => part !== '')
      return principals.every((principal) => principal.includes(':')) ? principals : undefined
    },
  ),
  allowEveryoneIfNoAclFound: booleanConfig({
    name: 'allow.everyone.if.no.acl.found',
    fallback: 'false',
    update: 'read-only',
    documentation: 'Whether a resource without any ACL is open to every principal.',
  }),
  quotaWindowCount: intConfig({
    name: 'quota.window.num',
    min: 1,
    fallback: '11',
    update: 'read-only',
    documentation: 'An idle client can use the quota of this many windows, less one, in a burst.',
  }),
  quotaWindowSeconds: intConfig({
    name: 'quota.window.size.seconds',
    min: 1,
    fallback: '1',
    update: 'read-only',
    documentation: 'Length of a quota window, and the longest delay that request_percentage causes.',
  }),
  mutationWindowCount: intConfig({
    name: 'controller.quota.window.num',
    min: 1,
    fallback: '11',
    update: 'read-only',
    documentation: 'An idle client can use the controller_mutation_rate of this many windows in a burst.',
  }),
  mutationWindowSeconds: intConfig({
    name: 'controller.quota.window.size.seconds',
    min: 1,
    fallback: '1',
    update: 'read-only',
    documentation: 'Length of a window of controller_mutation_rate.',
  }),
} as const
