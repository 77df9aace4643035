/** A list of facts about a job or a dead letter. Values are shown in full, and only as text nodes, never as HTML. */
import type { ReactNode } from 'react'
import { visible } from '../ui/format.ts'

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
