/** The cluster's problems and notes, each with its remedy and links to the partitions that it affects. */
import { Alert } from '@mantine/core'
import { Info, TriangleAlert } from 'lucide-react'
import { useState, type ReactNode } from 'react'
import type { Health } from '../../health/assess-health.ts'
import { statusOf, type Finding } from '../../health/finding.ts'
import { hrefOf } from '../route.ts'
import { formatCount, visible } from '../ui/format.ts'

const FIRST_LINKS = 8
const MORE_LINKS = 200

export function FindingsAlert({ findings }: { readonly findings: readonly Finding[] }): ReactNode {
  if (findings.length === 0) return null
  return (
    <Alert
      color={statusOf(findings) === 'degraded' ? 'yellow' : 'red'}
      icon={<TriangleAlert size={18} />}
      py="sm"
      className="wrapping"
    >
      {findings.map((finding, index) => (
        // The React key is the index among findings of the same name, so that a new finding does not reset this one's state.
        <div
          key={`${finding.name} ${index - findings.findIndex(({ name }) => name === finding.name)}`}
          className="finding"
          data-name={finding.name}
        >
          <Remark {...finding} />
        </div>
      ))}
    </Alert>
  )
}

export function NotesAlert({ notes }: Pick<Health, 'notes'>): ReactNode {
  if (notes.length === 0) return null
  return (
    <Alert role="note" color="gray" icon={<Info size={18} />} py="sm" className="wrapping">
      {notes.map((note, index) => (
        <div key={index} className="health-note">
          <Remark {...note} />
        </div>
      ))}
    </Alert>
  )
}

function Remark({ message, advice, partitions }: Health['notes'][number]): ReactNode {
  return (
    <>
      {visible(message)}. <span className="dimmed">{withCode(visible(advice))}.</span>
      {partitions.length > 0 && <Partitions names={partitions} />}
    </>
  )
}

/** Advice has its commands in backticks. */
function withCode(text: string): ReactNode {
  return text.split('`').map((part, index) => (index % 2 === 0 ? part : <code key={index}>{part}</code>))
}

function Partitions({ names }: { readonly names: readonly string[] }): ReactNode {
  const [count, setCount] = useState(FIRST_LINKS)
  // List internal topics last, because operators recognize their own topics more easily.
  const ordered = names.toSorted((a, b) => Number(a.startsWith('__')) - Number(b.startsWith('__')))
  return (
    <div className="finding-partitions">
      {ordered.slice(0, count).map((name) => (
        <a key={name} href={hrefOf(['topics', name.slice(0, name.lastIndexOf('-')), 'partitions'])}>
          {visible(name)}
        </a>
      ))}
      {names.length > count && (
        <button className="link-button" onClick={() => setCount(count + MORE_LINKS)}>
          and {formatCount(names.length - count)} more
        </button>
      )}
    </div>
  )
}
