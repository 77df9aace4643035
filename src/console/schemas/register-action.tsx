/** Registers a version, once the registry has said that it is valid and compatible. */
import { Alert, Group, NativeSelect, Textarea, TextInput } from '@mantine/core'
import { useDebouncedValue, useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { Plus } from 'lucide-react'
import type { ReactNode } from 'react'
import type { SchemaDefinition, SchemaReference, SchemaRegistry, SchemaType } from '../../browser.ts'
import { findNameMistake } from '../../inspection/typing-mistakes.ts'
import { codeOf } from '../errors.ts'
import { onTopic } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action, ActionForm, type Run } from '../ui/action.tsx'
import { visible } from '../ui/format.ts'
import { ErrorAlert, Loaded } from '../ui/states.tsx'
import { FORMAT_NAMES } from './format-names.ts'

interface Draft {
  readonly subject: string
  readonly type: SchemaType
  readonly schema: string
  /** The references, one per line. */
  readonly references: string
}

interface Verdict {
  readonly title: string
  readonly reasons: readonly string[]
  readonly mayRegister: boolean
}

const TYPING_PAUSE_MS = 400
const FORMATS = Object.entries(FORMAT_NAMES).map(([value, label]) => ({ value, label }))

/** @param subject - Null lets the user enter the subject. */
export function RegisterAction({ subject }: { readonly subject: string | null }): ReactNode {
  return (
    <Action
      needs={[onTopic('WRITE')]}
      label={subject === null ? 'Register schema' : 'Register version'}
      icon={Plus}
      look="primary"
      isWide
    >
      {subject === null ? (
        <RegisterForm initial={{ subject: '', type: 'AVRO', schema: '', references: '' }} />
      ) : (
        <FromLatest subject={subject} />
      )}
    </Action>
  )
}

function FromLatest({ subject }: { readonly subject: string }): ReactNode {
  const registry = useSession().client.schemas()
  const query = useQuery({
    queryKey: ['schema-draft', subject],
    gcTime: 0,
    refetchInterval: false,
    queryFn: async (): Promise<Draft> => {
      const latest = await registry.getVersion(subject, 'latest', READ)
      const bare = { ...latest, references: [] }
      return {
        subject,
        type: latest.type,
        schema: (await registry.diff(bare, bare)).map(({ text }) => text).join('\n'),
        references: latest.references.map((one) => `${one.name}=${one.subject}:${one.version}`).join('\n'),
      }
    },
  })
  return <Loaded query={query}>{(initial) => <RegisterForm initial={initial} />}</Loaded>
}

function RegisterForm({ initial }: { readonly initial: Draft }): ReactNode {
  const registry = useSession().client.schemas()
  const [subject, setSubject] = useInputState(initial.subject)
  const [type, setType] = useInputState<SchemaType>(initial.type)
  const [schema, setSchema] = useInputState(initial.schema)
  const [references, setReferences] = useInputState(initial.references)
  const draft: Draft = { subject, type, schema, references }
  const typed = JSON.stringify(draft)
  const [settled] = useDebouncedValue(typed, TYPING_PAUSE_MS)
  const isComplete = subject !== '' && schema.trim() !== ''
  const query = useQuery({
    queryKey: ['schema-verdict', settled],
    enabled: isComplete && settled === typed,
    gcTime: 0,
    retry: false,
    refetchInterval: false,
    queryFn: () => judge(registry, JSON.parse(settled) as Draft),
  })
  const { data: verdict, error } = isComplete && settled === typed ? query : { data: undefined, error: null }

  const run: Run = async (options) => {
    await registry.register(subject, definitionOf(draft), options)
    const { version, id } = await registry.lookUp(subject, definitionOf(draft))
    return `Registered version ${version} of ${subject} with ID ${id}`
  }

  return (
    <ActionForm submit="Register" run={run} isDisabled={verdict?.mayRegister !== true}>
      <Group grow>
        <TextInput
          label="Subject"
          placeholder="TOPIC-value"
          required
          readOnly={initial.subject !== ''}
          value={subject}
          onChange={setSubject}
        />
        <NativeSelect label="Format" data={FORMATS} value={type} onChange={setType} />
      </Group>
      <Textarea
        label="Schema"
        rows={14}
        resize="vertical"
        spellCheck={false}
        classNames={{ input: 'mono' }}
        value={schema}
        onChange={setSchema}
      />
      <Textarea
        label="References"
        placeholder="NAME=SUBJECT:VERSION, one on each line"
        rows={2}
        resize="vertical"
        spellCheck={false}
        classNames={{ input: 'mono' }}
        value={references}
        onChange={setReferences}
      />
      {error !== null ? (
        <ErrorAlert error={error} />
      ) : (
        <Alert
          role="status"
          className="wrapping"
          color={
            verdict?.mayRegister === true ? 'green' : (verdict?.reasons.length ?? 0) > 0 ? 'red' : 'gray'
          }
          title={verdict?.title ?? (isComplete ? 'Checking…' : 'Enter a subject and a schema to check them')}
        >
          {verdict?.reasons.map((reason) => (
            <div key={reason}>{visible(reason)}</div>
          ))}
        </Alert>
      )}
    </ActionForm>
  )
}

async function judge(registry: SchemaRegistry, draft: Draft): Promise<Verdict> {
  const { subject } = draft
  const definition = definitionOf(draft)
  const ifFound = <T,>(call: Promise<T>): Promise<T | null> =>
    call.catch((error: unknown) => {
      if (codeOf(error) === 'RESOURCE_NOT_FOUND') return null
      throw error
    })
  const reasons = await registry.check(subject, definition, READ)
  if (reasons.length > 0) return { title: 'Incompatible', reasons, mayRegister: false }
  if ((await ifFound(registry.listVersions(subject, READ))) === null) {
    const mistake = findNameMistake(subject)
    if (mistake !== null) throw new Error(`Cannot create the subject: ${mistake}`)
    return { title: 'Valid as the first version', reasons, mayRegister: true }
  }
  const same = await ifFound(registry.lookUp(subject, definition, READ))
  return {
    title: same === null ? 'Compatible' : `The same as version ${same.version}`,
    reasons,
    mayRegister: same === null,
  }
}

function definitionOf({ type, schema, references }: Draft): SchemaDefinition {
  const lines = references.split('\n').filter((line) => line.trim() !== '')
  return { type, schema, references: lines.map((line) => parseReference(line.trim())) }
}

function parseReference(line: string): SchemaReference {
  const [, name, subject, version = '-1'] = /^([^=]+)=(.+?)(?::(\d+))?$/.exec(line) ?? []
  if (name === undefined || subject === undefined)
    throw new Error(`Cannot use the reference "${line}": expected NAME=SUBJECT or NAME=SUBJECT:VERSION`)
  return { name, subject, version: Number(version) }
}
