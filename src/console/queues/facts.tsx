/** A list of facts about a job or a dead letter. Values are shown in full, and only as text nodes, never as HTML. */
import { Box } from '@mantine/core'
import type { ReactNode } from 'react'
import { visible } from '../ui/format.ts'
import { Panel } from '../ui/states.tsx'

/** A fact without a value is left out. */
export function Facts({ facts }: { readonly facts: Readonly<Record<string, ReactNode>> }): ReactNode {
  return (
    <dl className="facts">
      {Object.entries(facts).map(
        ([label, value]) =>
          (value ?? '') !== '' && (
            <div key={label}>
              <dt className="dimmed">{label}</dt>
              <dd>{typeof value === 'string' ? visible(value.replaceAll('\r\n', '\n'), true) : value}</dd>
            </div>
          ),
      )}
    </dl>
  )
}

export function StackTrace({ text }: { readonly text: string | undefined }): ReactNode {
  if (text === undefined) return null
  return (
    <Box mt="md">
      <Panel title="Stack trace">
        <pre className="stack-trace mono" tabIndex={0}>
          {visible(text, true)}
        </pre>
      </Panel>
    </Box>
  )
}
