/** Runs every scenario against Apache Kafka and against Millrace, and compares the responses. See docs/reference/kafka-differences.md. */
import { readFileSync } from 'node:fs'
import { beforeAll, describe, expect, it } from 'vitest'
import { clientApiList } from '../../../src/protocol/apis.ts'
import { findTable } from '../../support/markdown.ts'
import { versionsOf } from '../../support/raw-client.ts'
import { kafkaMissing } from '../kafka/kafka.ts'
import { IS_ONE_DOWN, startMillrace, startReference } from './clusters.ts'
import { findDifferences } from './comparison.ts'
import { DELIBERATE } from './deliberate.ts'
import { SCENARIOS } from './scenarios/index.ts'
import { ROUTES, Session } from './session.ts'

/** For a quick run while working on a scenario. */
const NEWEST_ONLY = IS_ONE_DOWN || process.env['DIFFERENTIAL_NEWEST'] !== undefined

/** API keys from here on are Millrace's own. */
const FIRST_OWN_KEY = 1000
/** Not compared: the two clusters run without authentication, authorization or quotas. */
const SECURITY_APIS = /^Sasl|Acls$|ClientQuotas$|ScramCredentials$/
const KAFKA_APIS = clientApiList
  .filter(({ key, name }) => key < FIRST_OWN_KEY && !SECURITY_APIS.test(name))
  .map(({ name }) => name)

it('has a scenario for every Kafka API that Millrace serves', () => {
  const declared = SCENARIOS.flatMap(({ apis }) => apis)
  expect(KAFKA_APIS.filter((api) => !declared.includes(api))).toEqual([])
})

it('allows exactly the differences that the manual and the design notes list', () => {
  const rows = ['reference/kafka-differences.md', 'development/kafka-comparison.md'].flatMap((path) => {
    const page = readFileSync(new URL(`../../../docs/${path}`, import.meta.url), 'utf8')
    return findTable(page, ['ID', 'Kafka', 'Millrace', 'Reason'])
  })
  expect(rows.map(([id]) => id.replaceAll('`', '')).sort()).toEqual(Object.keys(DELIBERATE).sort())
  expect(rows.filter((cells) => cells.includes(''))).toEqual([])
})

describe.skipIf(kafkaMissing !== null)('Millrace responds as Kafka does', { timeout: 600_000 }, () => {
  let kafka
  let millrace
  let finishedCount = 0
  const compared = new Set()
  const matchedPatterns = new Set()

  beforeAll(async () => {
    kafka = await startReference()
    millrace = await startMillrace()
  }, 300_000)

  function isDeliberate(text) {
    const matching = Object.values(DELIBERATE)
      .flat()
      .filter((pattern) => pattern.test(text))
    for (const pattern of matching) matchedPatterns.add(pattern)
    return matching.length > 0
  }

  async function runRoutes(scenario, versions) {
    if (!scenario.changesCluster)
      return Promise.all(ROUTES.map((route) => run(scenario, millrace, route, versions)))
    const sessions = []
    for (const route of ROUTES) sessions.push(await run(scenario, millrace, route, versions))
    return sessions
  }

  for (const scenario of SCENARIOS) {
    it(scenario.name, async () => {
      const unexpected = new Map()
      for (const versions of versionRounds(scenario.apis)) {
        const [reference, sessions] = await Promise.all([
          run(scenario, kafka, 'controller', versions),
          runRoutes(scenario, versions),
        ])
        expect(reference.steps).not.toHaveLength(0)
        for (const [at, route] of ROUTES.entries()) {
          for (const { api, version } of sessions[at].steps) compared.add(`${api} v${version} ${route}`)
          for (const { text, version } of findDifferences(reference, sessions[at]))
            if (!isDeliberate(text))
              unexpected.set(text, [...(unexpected.get(text) ?? []), { version, route }])
        }
      }
      finishedCount++
      if (unexpected.size > 0) expect.fail(report(unexpected))
    })
  }

  it('has compared every version of every API over every route', ({ skip }) => {
    skip(NEWEST_ONLY || finishedCount < SCENARIOS.length, 'needs all scenarios')
    const required = KAFKA_APIS.flatMap((api) =>
      versionsOf(api).flatMap((version) => ROUTES.map((route) => `${api} v${version} ${route}`)),
    )
    expect(required.filter((each) => !compared.has(each))).toEqual([])
  })

  it('has observed every deliberate difference', ({ skip }) => {
    skip(NEWEST_ONLY || finishedCount < SCENARIOS.length, 'needs all scenarios')
    expect(
      Object.values(DELIBERATE)
        .flat()
        .filter((pattern) => !matchedPatterns.has(pattern)),
    ).toEqual([])
  })

  it('has logged no error', () => {
    expect(millrace.processes.errors).toEqual([])
  })
})

/** Round n uses the n-th version of each API, or its newest if it has fewer. */
function versionRounds(apis) {
  const length = Math.max(1, ...apis.map((api) => versionsOf(api).length))
  const rounds = Array.from({ length }, (_, round) =>
    Object.fromEntries(apis.map((api) => [api, versionsOf(api)[round]])),
  )
  return NEWEST_ONLY ? rounds.slice(-1) : rounds
}

async function run(scenario, cluster, route, versions) {
  const session = new Session(cluster, route, versions)
  try {
    await scenario.run(session)
    return session
  } catch (cause) {
    const target = cluster.processes === undefined ? 'Kafka' : `Millrace (${route})`
    throw new Error(
      `Cannot finish on ${target} with ${JSON.stringify(versions)}, after "${session.steps.at(-1)?.label}"`,
      { cause },
    )
  } finally {
    await session.close()
  }
}

function report(unexpected) {
  const lines = Array.from(unexpected, ([text, places]) => {
    const versions = [...new Set(places.map(({ version }) => version))]
    const routes = [...new Set(places.map(({ route }) => route))]
    return `${text.slice(0, 400)} (v${versions}${routes.length < ROUTES.length ? `; ${routes}` : ''})`
  })
  return ['API | step | field | Kafka -> Millrace', ...lines].join('\n')
}
