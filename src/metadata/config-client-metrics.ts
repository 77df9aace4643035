/**
 * Client metrics subscriptions (KIP-714). They are stored and listed, but no client is asked for metrics, as on a Kafka
 * broker without a telemetry plugin.
 */
import { ConfigTable, defineConfig, intConfig, splitList } from './config-table.ts'

const SELECTOR =
  /^client_(instance_id|id|software_name|software_version|source_address|source_port)\s*=[^=]+$/
const NO_EFFECT = { isInert: true, documentation: 'No effect: brokers do not collect client metrics.' }

export const clientMetricsConfigs: ConfigTable = new ConfigTable('client metrics', {
  metrics: defineConfig(
    { name: 'metrics', fallback: '', ...NO_EFFECT },
    'list',
    'a list of prefixes',
    splitList,
  ),
  intervalMs: intConfig({ name: 'interval.ms', min: 100, max: 3_600_000, fallback: '300000', ...NO_EFFECT }),
  match: defineConfig(
    { name: 'match', fallback: '', ...NO_EFFECT },
    'list',
    'a list of selectors, such as client_id=PATTERN',
    (text) => (splitList(text).every((selector) => SELECTOR.test(selector)) ? text : undefined),
  ),
})
