/** Creates one ACL for each chosen operation on a resource. */
import { Alert, Checkbox, Group, NativeSelect, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import type { AclOperation } from '../../browser.ts'
import { findSubjectLosses } from '../../health/subject-acl-losses.ts'
import { findAclMistake } from '../../inspection/typing-mistakes.ts'
import { useSession } from '../session/session.ts'
import { ActionForm, type Run } from '../ui/action.tsx'
import { counted, visible } from '../ui/format.ts'

/** The operations that brokers check on each type of resource. */
const OPERATIONS = {
  TOPIC: [
    'READ',
    'WRITE',
    'DESCRIBE',
    'CREATE',
    'DELETE',
    'ALTER',
    'DESCRIBE_CONFIGS',
    'ALTER_CONFIGS',
    'ALL',
  ],
  GROUP: ['READ', 'DESCRIBE', 'DELETE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'ALL'],
  TRANSACTIONAL_ID: ['WRITE', 'DESCRIBE', 'ALL'],
  CLUSTER: [
    'DESCRIBE',
    'CREATE',
    'ALTER',
    'DESCRIBE_CONFIGS',
    'ALTER_CONFIGS',
    'IDEMPOTENT_WRITE',
    'CLUSTER_ACTION',
    'ALL',
  ],
} satisfies Record<string, readonly AclOperation[]>

const CLUSTER_NAME = 'kafka-cluster'

export function AclForm(): ReactNode {
  const { admin } = useSession()
  const [principal, setPrincipal] = useInputState('User:')
  const [permission, setPermission] = useInputState<'ALLOW' | 'DENY'>('ALLOW')
  const [resourceType, setResourceType] = useInputState<keyof typeof OPERATIONS>('TOPIC')
  const [pattern, setPattern] = useInputState<'LITERAL' | 'PREFIXED'>('LITERAL')
  const [name, setName] = useInputState('')
  const [host, setHost] = useInputState('*')
  const [checked, setChecked] = useState<string[]>([])
  const offered: readonly AclOperation[] = OPERATIONS[resourceType]
  const operations = offered.filter((operation) => checked.includes(operation))
  const isCluster = resourceType === 'CLUSTER'
  const resourceName = isCluster ? CLUSTER_NAME : name
  const patternType = isCluster ? 'LITERAL' : pattern
  const acls = operations.map((operation) => ({
    principal,
    permission,
    operation,
    resourceType,
    resourceName,
    patternType,
    host,
  }))
  const { data: warning = null } = useQuery({
    queryKey: ['subject-losses', acls],
    queryFn: () => findSubjectLosses(admin, acls),
  })

  const run: Run = async (options) => {
    const mistake = findAclMistake(acls[0]!)
    if (mistake !== null) throw new Error(`Cannot create the ACLs: ${mistake}`)
    await admin.createAcls(acls, options)
    return `Created ${counted(operations.length, 'ACL')}`
  }

  return (
    <ActionForm submit="Create" run={run} isDisabled={operations.length === 0}>
      <TextInput
        label="Principal"
        description="User:* stands for everyone."
        required
        data-autofocus
        value={principal}
        onChange={setPrincipal}
      />
      <Group grow>
        <NativeSelect
          label="Resource type"
          data={Object.keys(OPERATIONS)}
          value={resourceType}
          onChange={setResourceType}
        />
        <NativeSelect
          label="Pattern"
          data={['LITERAL', 'PREFIXED']}
          disabled={isCluster}
          value={patternType}
          onChange={setPattern}
        />
      </Group>
      <TextInput
        label="Resource name"
        placeholder="A name, a prefix, or * for all"
        required
        disabled={isCluster}
        value={resourceName}
        onChange={setName}
      />
      <Checkbox.Group label="Operations" value={checked} onChange={setChecked}>
        <Group gap="xs" mt={6}>
          {offered.map((operation) => (
            <Checkbox key={operation} value={operation} label={operation} w={190} />
          ))}
        </Group>
      </Checkbox.Group>
      <Group grow>
        <NativeSelect
          label="Permission"
          data={['ALLOW', 'DENY']}
          value={permission}
          onChange={setPermission}
        />
        <TextInput label="Host" required value={host} onChange={setHost} />
      </Group>
      {warning !== null && <Alert color="yellow">{visible(warning)}</Alert>}
    </ActionForm>
  )
}
