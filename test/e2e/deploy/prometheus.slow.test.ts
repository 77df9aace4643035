/** The alert rules and the dashboard: on synthetic series with promtool, and with Prometheus against three real brokers. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { parse } from 'yaml'
import { apis } from '../../../src/protocol/apis.ts'
import { Cluster } from '../../../src/testing.ts'
import { LineProcess, run } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { DEPLOY, PATIENTLY, tool } from './support.ts'

const RULES_PATH = join(DEPLOY, 'prometheus/alerts.yml')
/** The exit code of promtool for metrics that parse, with advice that differs between its versions. */
const NAMING_ADVICE_CODE = 3
const [{ rules }, { rules: mirrorRules }] = parse(readFileSync(RULES_PATH, 'utf8')).groups
const { panels } = JSON.parse(readFileSync(join(DEPLOY, 'grafana/dashboard.json'), 'utf8'))

/** For each alert, series of 40 minutes that raise it and no other. The second value of each must raise none. */
const CASES = {
  BrokerDown: { up: ['0x40', '1x40'] },
  BrokerNotReady: { millrace_ready: ['0x40', '1x38 0 0'] },
  NoActiveController: { millrace_active_controller: ['0x40', '1x40'] },
  PartitionsWithoutLeader: { kafka_topic_partition_leader: ['-1x40', '0x40'] },
  UnderMinIsr: { millrace_under_min_isr_partitions: ['2x40', '0x40'] },
  UnderReplicated: { kafka_topic_partition_under_replicated_partition: ['1x40', '0x35 1x4'] },
  OfflinePartitions: { millrace_offline_partitions: ['1x40', '0x40'] },
  IsrFlapping: { millrace_isr_shrinks_total: ['0+1x40', '0x29 5000x10'] },
  DiskSpaceLow: {
    millrace_disk_usable_bytes: ['10x40', '20x40'],
    millrace_disk_size_bytes: ['100x40', '100x40'],
  },
  DiskFailing: { millrace_disk_stalled: ['0x40', '0x40'], millrace_disk_slow: ['1x40', '0x40'] },
  SlowFsync: slowHistogram('millrace_fsync_duration_seconds', ''),
  SlowProduce: slowHistogram('millrace_request_duration_seconds', 'api="Produce",'),
  EventLoopStalled: { millrace_event_loop_delay_seconds_sum: ['0+50x40', '0+2x40'] },
  RequestFailures: { millrace_request_failures_total: ['0+1x40', '3x40'] },
  ConsumerGroupStalled: {
    kafka_consumergroup_lag: ['5x40', '5x40'],
    kafka_consumergroup_current_offset: ['7x40', '7+1x40'],
  },
  NewDeadLetters: {
    millrace_share_dead_letters_total: ['3x30 4x9', '0x10 4x29'],
    millrace_ready: ['1x40', '1x40'],
  },
  DeadLettersBlocked: { millrace_share_dead_letters_blocked: ['1x40', '0x40'] },
  QueueWaiting: {
    millrace_share_oldest_ready_age_seconds: ['0+60x40', '0+60x40'],
    millrace_share_paused: ['0x40', '1x40'],
  },
  // The healthy counters are reset halfway.
  QueueFailing: {
    millrace_share_failed_attempts_total: ['0+5x40', '0+1x20 0+1x19'],
    millrace_share_completed_attempts_total: ['0+1x40', '0+50x20 0+50x19'],
    millrace_share_retried_records: ['5x40', '5x40'],
    millrace_share_dead_letters_total: ['0x40', '0x40'],
    millrace_share_dropped_records_total: ['0x40', '0x40'],
  },
  ConsumerLagGrowing: { kafka_consumergroup_lag: ['20000+100x40', '20000-100x40'] },
  CertificateExpiring: { millrace_tls_certificate_expiry_timestamp_seconds: ['86400x40', '8640000x40'] },
  CertificateReloadFailed: { millrace_tls_reload_failed: ['1x40', '0x40'] },
  SegmentsUnrepaired: { millrace_scrub_unrepaired_segments: ['1x40', '0x38 1 1'] },
  CorruptionFound: { millrace_scrub_corrupt_segments_total: ['0x29 1x10', '0x40'] },
  TieredStorageFailing: { millrace_remote_problems: ['1x40', '0x38 1 1'] },
  UploadLagging: { millrace_remote_upload_lag_seconds: ['0+60x40', '60x40'] },
  RestorePointOld: { millrace_remote_restore_point_age_seconds: ['0+60x40', '60x40'] },
}

const MIRROR_CASES = {
  // A standby that can be scraped, beside an active instance that dies; or that is replaced within a minute.
  MirrorDown: { up: ['1x40', '1x40'], millrace_mirror_status_age_seconds: ['1x20 stale', '1x38 stale 1'] },
  MirrorPartitionsStuck: { millrace_mirror_stuck: ['1x40', '0x38 1 1'] },
  MirrorLagging: { millrace_mirror_lag_seconds: ['0+60x40', '1x40'] },
  MirrorErrors: {
    'millrace_mirror_findings{severity="error",': ['1x40', '0x40'],
    'millrace_mirror_findings{severity="note",': ['1x40', '1x40'],
  },
}

function slowHistogram(name: string, labels: string) {
  return {
    [`${name}_bucket{${labels}le="0.1",`]: ['0x40', '0+60x40'],
    [`${name}_bucket{${labels}le="5",`]: ['0+60x40', '0+60x40'],
    [`${name}_bucket{${labels}le="+Inf",`]: ['0+60x40', '0+60x40'],
  }
}

function writeJson(name: string, content: object): string {
  const path = join(temporaryDirectory('prometheus'), name)
  writeFileSync(path, JSON.stringify(content))
  return path
}

/** Runs the rules without their `for`, which the promtool test covers. Returns a function that evaluates a query. */
async function startPrometheus(targets: string[]) {
  const immediate = rules.map((rule) => ({ ...rule, for: '0s' }))
  const config = writeJson('prometheus.yml', {
    global: { scrape_interval: '2s', evaluation_interval: '500ms' },
    rule_files: [writeJson('alerts.yml', { groups: [{ name: 'millrace', rules: immediate }] })],
    scrape_configs: [{ job_name: 'millrace', static_configs: [{ targets }] }],
  })
  const address = `127.0.0.1:${(await reservePorts(1))[0]}`
  const server = new LineProcess('prometheus', [
    `--config.file=${config}`,
    `--storage.tsdb.path=${temporaryDirectory('tsdb')}`,
    `--web.listen-address=${address}`,
  ])
  onTestFinished(() => server.kill('SIGKILL'))
  await server.errLine((line) => line.includes('Server is ready'))
  return async (query: string) => {
    const response = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`)
    const { data, error } = await response.json()
    if (error !== undefined) throw new Error(`${error}: ${query}`)
    return data.result
  }
}

skipUnless(tool('promtool'))('the alert rules', () => {
  it('pass promtool check config', async () => {
    const { code, err } = await run('promtool', [
      'check',
      'config',
      join(DEPLOY, 'prometheus/prometheus.yml'),
    ])
    expect(code, err).toBe(0)
  })

  it.each([
    ['millrace-', CASES, rules],
    ['mirror/', MIRROR_CASES, mirrorRules],
  ])('of the jobs %s each fire on their fault, and not on healthy series', async (prefix, cases, group) => {
    expect(Object.keys(cases).map((name) => `Millrace${name}`)).toEqual(group.map(({ alert }) => alert))
    const inputSeries = Object.entries(cases).flatMap(([name, series]) =>
      Object.entries(series).flatMap(([start, values]) =>
        [name, `${name}-healthy`].map((job, variant) => ({
          series: `${start.includes('{') ? start : `${start}{`}job="${prefix}${job}"}`,
          values: values[variant],
        })),
      ),
    )
    const firing = {
      expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})',
      eval_time: '40m',
      exp_samples: Object.keys(cases).map((name) => ({
        labels: `{alertname="Millrace${name}", job="${prefix}${name}"}`,
        value: 1,
      })),
    }
    const tests = [{ interval: '1m', input_series: inputSeries, promql_expr_test: [firing] }]
    const file = writeJson('test.yml', { rule_files: [RULES_PATH], tests })
    const { code, out, err } = await run('promtool', ['test', 'rules', file])
    expect(code, `${out}${err}`).toBe(0)
  })

  const failing = (failed: string, retried: string, dropped = '0x40') => ({
    'millrace_share_failed_attempts_total{': failed,
    'millrace_share_completed_attempts_total{': '0x40',
    'millrace_share_lag{': '500x40',
    'millrace_share_retried_records{': retried,
    'millrace_share_dead_letters_total{': '0x40',
    'millrace_share_dropped_records_total{': dropped,
  })
  const deadLetters = (first: string, second: string, ready = '1x40') => ({
    'millrace_share_dead_letters_total{instance="a",': first,
    'millrace_share_dead_letters_total{instance="b",': second,
    'millrace_ready{': ready,
  })

  it.each([
    ['one job that is retried quickly, beside scheduled ones', failing('0+60x40', '1x40'), []],
    ['two jobs that back off', failing('0+0.3x40', '2x40'), []],
    ['one job that ends as failed', failing('0+5x38 190 190', '1x38 0 0', '0x38 1 1'), []],
    [
      'jobs that all fail at once, and leave no backlog',
      failing('0+5x40', '0x40', '0+5x40'),
      ['QueueFailing'],
    ],
    ['a first dead letter in a new queue', deadLetters('_x35 1x4', '_x40'), ['NewDeadLetters']],
    ['old dead letters whose coordinator moves', deadLetters('7x30 stale', '_x32 7x8'), []],
    ['a dead letter during that move', deadLetters('7x30 stale', '_x32 8x8'), ['NewDeadLetters']],
    ['old dead letters that a new Prometheus finds', deadLetters('_x35 7x5', '_x40', '_x35 1x5'), []],
  ])('for %s', async (_name, series, expected) => {
    const inputSeries = Object.entries(series).map(([start, values]) => ({
      series: `${start}job="millrace"}`,
      values,
    }))
    const firing = {
      expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
      eval_time: '40m',
      exp_samples: expected.map((name) => ({ labels: `{alertname="Millrace${name}"}`, value: 1 })),
    }
    const tests = [{ interval: '1m', input_series: inputSeries, promql_expr_test: [firing] }]
    const file = writeJson('test.yml', { rule_files: [RULES_PATH], tests })
    const { code, out, err } = await run('promtool', ['test', 'rules', file])
    expect(code, `${out}${err}`).toBe(0)
  })
})

it('leaves every long poll out of the latency panel', () => {
  const [{ expr }] = panels.find(({ title }) => title === 'p99 latency by API').targets
  const polls = Object.keys(apis).filter((name) => 'maxWaitMs' in apis[name].request.shape)
  expect(polls).toContain('WatchKeys')
  expect(/api!~"(.*?)"/.exec(expr)[1].split('|')).toEqual(expect.arrayContaining(polls))
})

skipUnless(tool('prometheus'))('Prometheus, scraping three brokers', () => {
  it('has data for every panel, knows the metrics of every rule, and raises alerts when a broker dies', async () => {
    const settings = {
      'remote.log.storage.system.enable': 'true',
      'remote.log.storage.url': pathToFileURL(temporaryDirectory('bucket')).href,
    }
    const cluster = await Cluster.start({ brokers: 3, settings })
    onTestFinished(() => cluster.close())
    const targets = cluster.bootstrap.split(',')
    const query = await startPrometheus(targets)
    const client = cluster.client()
    const admin = client.admin()
    await admin.createTopics([
      {
        name: 'events',
        assignments: [
          [1, 2, 3],
          [2, 3, 1],
          [3, 1, 2],
        ],
      },
      { name: 'unreplicated', assignments: [[3]] },
    ])
    const producer = client.producer()
    const group = 'odd "name"\r\u001b[2J'
    await admin.alterGroupOffsets(
      group,
      [0, 1, 2].map((partition) => ({ topic: 'events', partition, offset: 0 })),
    )
    for (const partition of [0, 1, 2]) await producer.send({ topic: 'events', partition, value: 'a' })
    const reader = client.consumer({ group: 'reader', topics: ['events'], from: 'beginning' })
    await reader[Symbol.asyncIterator]().next()
    await reader.close()

    const jobs = client.jobs('jobs', { partitions: 1 })
    await jobs.add('a')
    await new Promise((resolve) => void jobs.run(resolve))
    await jobs.close()

    const lagQuery = String.raw`sum(kafka_consumergroup_lag{consumergroup="odd \"name\"\\u000d\\u001b[2J"})`
    await expect.poll(async () => (await query(lagQuery))[0]?.value[1], PATIENTLY).toBe('3')
    for (const { title, targets: queries = [] } of panels) {
      for (const { expr } of queries) {
        const filled = expr
          .replaceAll('$job', 'millrace')
          .replaceAll('$instance', '.*')
          .replaceAll('$__rate_interval', '5m')
        await expect
          .poll(async () => (await query(filled)).length, { ...PATIENTLY, message: title })
          .toBeGreaterThan(0)
      }
    }
    const text = await (await fetch(`http://${targets[0]}/metrics`)).text()
    // test/broker/tls.test.ts covers the names of the TLS metrics.
    for (const name of new Set(
      rules.flatMap(({ expr }) => expr.match(/\b(millrace|kafka)_(?!tls)\w+/g) ?? []),
    ))
      expect(text).toContain(`# TYPE ${name.replace(/_(bucket|sum)$/, '')} `)

    const { code, err } = await run('promtool', ['check', 'metrics'], { input: text })
    expect([0, NAMING_ADVICE_CODE], err).toContain(code)

    const firing = async () =>
      (await query('ALERTS{alertstate="firing"}')).map(({ metric }) => metric.alertname)
    const expected = ['MillraceBrokerDown', 'MillracePartitionsWithoutLeader', 'MillraceUnderReplicated']
    await expect
      .poll(async () => (await firing()).filter((name) => expected.includes(name)), PATIENTLY)
      .toEqual([])
    await cluster.kill(3)
    await expect.poll(firing, PATIENTLY).toEqual(expect.arrayContaining(expected))
  })
})
