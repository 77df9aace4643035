/** One subject: a version's text, with its differences from another version. The text is rendered only as text nodes, never as HTML. */
import { Alert, Group, NativeSelect } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { SchemaDiffLine } from '../../browser.ts'
import { contextOf, inContext } from '../../schemas/core/subject-contexts.ts'
import { setParameters, useParameter } from '../route.ts'
import { READ, useSession } from '../session/session.ts'
import { visible } from '../ui/format.ts'
import { Loaded, Page, Panel } from '../ui/states.tsx'
import { Name, Stat } from '../ui/text.tsx'
import { FORMAT_NAMES } from './format-names.ts'
import { RegisterAction } from './register-action.tsx'
import './schemas.css'

/** The limits on the text shown, because laying out more would stall the page. */
const LINES_MAX = 5000
const LINE_LENGTH_MAX = 2000
const CONTEXT_LINES = 20
const SIGNS = { added: '+', removed: '-', none: ' ' }

export function SubjectPage({ subject }: { readonly subject: string }): ReactNode {
  const registry = useSession().client.schemas()
  const query = useQuery({
    queryKey: ['subject', subject],
    queryFn: async () => ({
      versions: await registry.listVersions(subject, READ),
      settings: {
        ...(await registry.getSettings(null, READ)),
        ...(await registry.getSettings(subject, READ)),
      },
    }),
  })
  return (
    <Page
      title={subject}
      parent={{ path: 'schemas', label: 'Schemas' }}
      actions={<RegisterAction subject={subject} />}
    >
      <Loaded query={query}>
        {({ versions, settings }) => (
          <Version subject={subject} versions={versions} level={settings.compatibility ?? ''} />
        )}
      </Loaded>
    </Page>
  )
}

interface VersionProps {
  readonly subject: string
  readonly versions: readonly number[]
  readonly level: string
}

function Version({ subject, versions, level }: VersionProps): ReactNode {
  const registry = useSession().client.schemas()
  const [chosen] = useParameter('version')
  const [chosenBase, setBase] = useParameter('from')
  const version = versions.find((one) => String(one) === chosen) ?? versions.at(-1)!
  const base =
    versions.find((one) => String(one) === chosenBase) ?? versions.findLast((one) => one < version) ?? version
  const query = useQuery({
    queryKey: ['schema-diff', subject, base, version],
    queryFn: async () => {
      const schema = await registry.getVersion(subject, version, READ)
      return {
        schema,
        lines: await registry.diff(
          base === version ? schema : await registry.getVersion(subject, base, READ),
          schema,
        ),
      }
    },
    refetchInterval: false,
  })
  const schema = query.data?.schema
  const choices = (label: (one: number) => string): { value: string; label: string }[] =>
    versions.toReversed().map((one) => ({ value: String(one), label: label(one) }))
  const selects = (
    <Group gap="xs">
      <NativeSelect
        size="xs"
        aria-label="Version"
        value={String(version)}
        data={choices((one) => `Version ${one}`)}
        onChange={(event) => setParameters({ version: event.currentTarget.value, from: '' })}
      />
      <NativeSelect
        size="xs"
        aria-label="Compare with"
        value={String(base)}
        data={choices((one) => (one === version ? 'No comparison' : `Changes from version ${one}`))}
        onChange={(event) => setBase(event.currentTarget.value)}
      />
    </Group>
  )
  return (
    <>
      <div className="stats">
        <Stat label="Version" detail={`${versions.length} in all`}>
          {version}
        </Stat>
        <Stat label="Schema ID" detail="At the start of its records">
          {schema?.id}
        </Stat>
        <Stat label="Format">{schema && FORMAT_NAMES[schema.type]}</Stat>
        <Stat
          label="Compatibility"
          detail={
            level.endsWith('_TRANSITIVE')
              ? 'With all versions'
              : level === 'NONE'
                ? undefined
                : 'With the latest version'
          }
        >
          {level.replace('_TRANSITIVE', '')}
        </Stat>
      </div>
      {schema?.unchecked !== undefined && (
        <Alert color="yellow" title="Imported unchecked" className="wrapping">
          {visible(schema.unchecked)}
        </Alert>
      )}
      <Panel title="Schema" aside={selects}>
        <Loaded query={query}>{({ lines }) => <Lines lines={lines} />}</Loaded>
      </Panel>
      {schema !== undefined && schema.references.length > 0 && (
        <Panel title="References">
          <div className="payload">
            {schema.references.map((reference) => (
              <Group key={reference.name} gap="xs" wrap="nowrap">
                <Name
                  text={reference.subject}
                  to={['schemas', inContext(reference.subject, contextOf(subject))]}
                />
                <span className="dimmed">version {reference.version}, as</span>
                <Name text={reference.name} />
              </Group>
            ))}
          </div>
        </Panel>
      )}
      <Extra title="Metadata" value={schema?.metadata} />
      <Extra title="Rules (stored, not run)" value={schema?.ruleSet} />
    </>
  )
}

function Extra({ title, value }: { readonly title: string; readonly value: object | undefined }): ReactNode {
  if (value === undefined) return null
  return (
    <Panel title={title}>
      <Lines
        lines={JSON.stringify(value, null, 2)
          .split('\n')
          .map((text) => ({ change: 'none', text }))}
      />
    </Panel>
  )
}

function Lines({ lines }: { readonly lines: readonly SchemaDiffLine[] }): ReactNode {
  const start =
    lines.length > LINES_MAX
      ? Math.max(0, lines.findIndex(({ change }) => change !== 'none') - CONTEXT_LINES)
      : 0
  const shown = lines.slice(start, start + LINES_MAX)
  return (
    <>
      <pre className="schema-lines mono" tabIndex={0}>
        {shown.map(({ change, text }, index) => (
          <div key={index} data-change={change}>
            {`${SIGNS[change]} ${visible(text.slice(0, LINE_LENGTH_MAX), true)}${text.length > LINE_LENGTH_MAX ? '…' : ''}`}
          </div>
        ))}
      </pre>
      {shown.length < lines.length && (
        <div className="stale">
          Only {shown.length} of {lines.length} lines are shown. Run <code>millrace schema diff</code> to see
          all changes.
        </div>
      )}
    </>
  )
}
