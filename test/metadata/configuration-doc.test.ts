/** The reference section of docs/reference/configuration.md is generated from the definitions; `npm run generate` rewrites it. */
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { brokerTable } from '../../src/broker/config/broker-config.ts'
import {
  INERT_KEYS,
  INERT_PREFIXES,
  TOPOLOGY_KEYS,
  UNSUPPORTED_KEYS,
} from '../../src/broker/config/kafka-keys.ts'
import { LOGGER_NAMES } from '../../src/env/log-levels.ts'
import { topicDefaultDefinitions } from '../../src/metadata/broker-config.ts'
import { groupConfigs } from '../../src/metadata/config-groups.ts'
import { topicConfigs } from '../../src/metadata/topic-config.ts'

const PATH = new URL('../../docs/reference/configuration.md', import.meta.url)
const MARKER = '<!-- Generated from here: npm run generate -->'

const code = (names) => names.map((name) => `\`${name}\``).join(', ')
const inertNames = ({ definitions }) => definitions.filter(({ isInert }) => isInert).map(({ name }) => name)

/** Unpadded: aligned columns would triple the size of the file. */
function table(titles, rows) {
  const lines = [titles, titles.map(() => '---'), ...rows].map(
    (cells) => `| ${cells.map((cell) => cell.replace(/[|*]/g, '\\$&')).join(' | ')} |`,
  )
  return ['<!-- prettier-ignore -->', ...lines].join('\n')
}

const valuesOf = ({ allowed }) =>
  allowed
    .replace(/^true or false$/, 'boolean')
    .replace(/^a (whole )?number from /, '')
    .replace(/^(\S+) to (2147483647|9223372036854775807|1\.79\S+)$/, '≥ $1')

/** The group setting of which a broker setting is the default, the minimum or the maximum. */
const groupSettingOf = ({ name, documentation }) =>
  /^M(?:in|ax)imum of the group setting (\S+)\.$/.exec(documentation)?.[1] ??
  groupConfigs.definitions.find(({ synonyms }) => synonyms.some((each) => each.name === name))?.name

function settings(definitions) {
  const rows = definitions
    .filter((each) => !each.isInert && !groupSettingOf(each))
    .map((each) => [
      code([each.name]) +
        (each.synonyms.length === 0 ? '' : ` (${code(each.synonyms.map(({ name }) => name))})`),
      each.fallback === '9223372036854775807' ? '2^63-1' : each.fallback,
      valuesOf(each),
      each.documentation,
    ])
  return table(['Key', 'Default', 'Values', 'Description'], rows)
}

function bounds(definitions) {
  const related = definitions.filter((each) => !each.isInert && groupSettingOf(each))
  const rows = [...Map.groupBy(related, groupSettingOf).values()].map((three) => {
    expect(three).toHaveLength(3)
    return ['Default', 'Minimum', 'Maximum'].map((word) => {
      const each = three.find(({ documentation }) => documentation.startsWith(word))
      return `${code([each.name])}: ${each.fallback} (${valuesOf(each)})`
    })
  })
  return table(['Default', 'Minimum', 'Maximum'], rows)
}

it('docs/reference/configuration.md matches the definitions', () => {
  const broker = brokerTable.definitions.filter(
    ({ name }) => !topicDefaultDefinitions.some((each) => each.name === name),
  )
  const causes = [...new Set([...UNSUPPORTED_KEYS.values()].map(({ cause }) => cause))]
  const reference = [
    '## Topic settings',
    'The broker keys in parentheses set the default; the first one present applies. They are dynamic, except those in minutes or hours. `log.durability` cannot be `memory`.',
    settings(topicConfigs.definitions),
    '## Group settings',
    settings(groupConfigs.definitions),
    '## Dynamic broker settings',
    settings(broker.filter(({ update }) => update === 'dynamic')),
    `Broker loggers: ${code(LOGGER_NAMES)}.`,
    '## Static broker settings',
    settings(broker.filter(({ update }) => update === 'read-only')),
    'These static settings give the default and the bounds of a [group setting](#group-settings). Each is shown with its default, and its allowed values.',
    bounds(broker),
    '## Kafka topology keys',
    table(
      ['Key', 'Description'],
      [...TOPOLOGY_KEYS].map(([name, text]) => [code([name]), text]),
    ),
    '## Rejected keys',
    'These stop the start unless their value asks for what Millrace does anyway. So do per-listener connection limits.',
    table(
      ['Key', 'Reason'],
      causes.map((cause) => [
        code([...UNSUPPORTED_KEYS.keys()].filter((name) => UNSUPPORTED_KEYS.get(name).cause === cause)),
        cause,
      ]),
    ),
    '## Inert keys',
    'These are accepted and have no effect. They tune the JVM broker or a feature that Millrace does not have.',
    `**Topic:** ${code(inertNames(topicConfigs))}.`,
    `**Group:** ${code(inertNames(groupConfigs))}.`,
    `**Broker, static or dynamic:** ${code(inertNames(brokerTable))}.`,
    `**Broker, static only, unless listed above:** ${code([...INERT_PREFIXES.map((prefix) => `${prefix}*`), ...INERT_KEYS])}.`,
  ]
  const [guide] = readFileSync(PATH, 'utf8').split(MARKER)
  const text = `${guide}${[MARKER, ...reference].join('\n\n')}\n`
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(PATH, text)
  expect(readFileSync(PATH, 'utf8')).toBe(text)
})
