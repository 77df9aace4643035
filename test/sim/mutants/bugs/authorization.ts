/** Mutants of ACLs, token scopes and quotas. */
import type { PlantedBug } from '../planted-bug.ts'

export const AUTHORIZATION_BUGS: readonly PlantedBug[] = [
  {
    id: 'acl-deny-ignored',
    file: 'src/security/permissions.ts',
    find: 'return allowed & ~denied',
    replace: 'return allowed',
    what: 'an ALLOW overrides a DENY',
    breaks: ['A5'],
    scenarios: [],
    catcher: { test: { file: 'test/broker/authorization/model.test.ts', name: 'acknowledged ACLs' } },
  },
  {
    id: 'acl-removal-drops-siblings',
    file: 'src/metadata/security-image.ts',
    find: 'if (remaining.length === 0) draft.delete',
    replace: 'if (remaining.length <= 1) draft.delete',
    what: 'removing an ACL also removes the last other one on its resource (CVE-2024-27309)',
    breaks: ['A5'],
    scenarios: [],
    catcher: { test: { file: 'test/broker/authorization/model.test.ts', name: 'acknowledged ACLs' } },
  },
  {
    id: 'acl-missing-from-snapshot',
    file: 'src/metadata/snapshot.ts',
    find: 'yield* securityRecords(image)',
    replace: '',
    what: 'snapshots omit ACLs, quotas and credentials',
    breaks: ['A5'],
    scenarios: [],
    catcher: { test: { file: 'test/broker/authorization/model.test.ts', name: 'acknowledged ACLs' } },
  },
  {
    id: 'acl-denied-batch-appended',
    file: 'src/broker/handlers/records/produce-rule.ts',
    find: 'next({ ...request, topicData: allowed })',
    replace: 'next(request)',
    what: 'a denied batch gets its error and is appended anyway',
    breaks: ['A4'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/broker/authorization/enforcement.test.ts',
        name: 'appends only the allowed topics',
      },
    },
  },
  {
    id: 'acl-session-unchecked',
    file: 'src/broker/handlers/records/fetch-targets.ts',
    find: "access?.check('READ', 'TOPIC', topicName) === false",
    replace: "each.highWatermark < 0 && access?.check('READ', 'TOPIC', topicName) === false",
    what: 'a fetch session is authorized only when it opens',
    breaks: ['A4'],
    scenarios: [],
    catcher: {
      test: { file: 'test/broker/authorization/enforcement.test.ts', name: 'applies a revocation' },
    },
  },
  {
    id: 'acl-regex-sees-all',
    file: 'src/services/groups/state/consumer/pattern-visibility.ts',
    find: 'topics.filter(visible.includes)',
    replace: 'topics',
    what: 'a regular expression matches hidden topics',
    breaks: ['A4'],
    scenarios: [],
    catcher: {
      test: { file: 'test/broker/authorization/enforcement.test.ts', name: 'limits a regular expression' },
    },
  },
  {
    id: 'acl-scope-not-forwarded',
    file: 'src/broker/authorization/forwarded-principal.ts',
    find: 'return { name: user, scope: { ...scope, operations } }',
    replace: 'return { name: user }',
    what: 'a forwarded request loses the scope of its token',
    breaks: ['A4'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/broker/authorization/real-brokers.slow.test.ts',
        name: 'also when forwarded',
      },
    },
  },
  {
    id: 'quota-not-forwarded',
    file: 'src/broker/forwarding/forwarding-client.ts',
    find: 'if (response.muteMs > 0)',
    replace: 'if (response.muteMs < 0)',
    what: 'a client whose requests are forwarded is never muted',
    breaks: ['A6'],
    scenarios: [],
    catcher: {
      test: { file: 'test/broker/authorization/quotas.test.ts', name: 'hold a producer to its rate' },
    },
  },
]
