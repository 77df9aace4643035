/** docs/reference/log-messages.md is generated from the log calls and log-advice.ts. `npm run generate` rewrites it. */
import { beforeAll, expect, it } from 'vitest'
import { expectPageToEndWith } from '../support/generated-page.ts'
import { ADVICE } from './log-advice.ts'
import { findLogEvents } from './log-calls.ts'

/** The sections of the page, each with the first words of its events. */
const AREAS: Record<string, readonly string[]> = {
  'Brokers and settings': ['broker', 'config'],
  'Connections and security': ['audit', 'gateway', 'http', 'network', 'peer', 'sasl', 'tls'],
  'Controller and metadata quorum': ['balancer', 'controller', 'raft'],
  'Logs and disks': ['files', 'log', 'retention', 'scrub'],
  'Partitions and replication': ['partition', 'replication'],
  'Groups, queues, transactions and schemas': ['coordinator', 'group', 'schemas', 'share', 'transaction'],
  'Tiered storage': ['remote'],
  'Mirrors and tools': ['apply', 'mirror', 'simulation'],
  Client: ['client'],
}

const distinct = (items: readonly string[]): string[] => [...new Set(items)]
const isIn = (prefixes: readonly string[], event: string): boolean => prefixes.includes(event.split('.')[0])

let events: string[]
beforeAll(() => {
  events = distinct(findLogEvents()).sort()
})

/** The level and the message are left out, because the reader has them in the line that led here. */
const sectionOf = (event: string): string => `### \`${event}\`\n\n${ADVICE[event]}`

it('every warning and error has advice and an area, and all advice has an event', () => {
  expect(
    events.filter((event) => !ADVICE[event]),
    'events without advice in log-advice.ts',
  ).toEqual([])
  const described = Object.keys(ADVICE)
  expect(
    described.filter((event) => !events.includes(event)),
    'advice without an event',
  ).toEqual([])
  expect(
    events.filter((event) => !isIn(Object.values(AREAS).flat(), event)),
    'events without an area',
  ).toEqual([])
})

it('docs/reference/log-messages.md lists every warning and error', async () => {
  const paragraphs = Object.entries(AREAS).flatMap(([title, prefixes]) => [
    `## ${title}`,
    ...events.filter((event) => isIn(prefixes, event)).map(sectionOf),
  ])
  await expectPageToEndWith('docs/reference/log-messages.md', paragraphs, process.env['UPDATE_DOCS'] === '1')
})
