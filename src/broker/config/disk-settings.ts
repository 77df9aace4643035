/** Settings of the disk watchdog. Kafka has no equivalent. */
import { intConfig } from '../../metadata/config-table.ts'

export const diskSettingsShape = {
  diskTimeoutMs: intConfig({
    name: 'log.disk.timeout.ms',
    min: 0,
    fallback: '0',
    update: 'read-only',
    documentation:
      'Time after which a disk operation counts as stalled. The broker then turns unready and other brokers take over until the disk responds. 0: broker.session.timeout.ms.',
  }),
} as const
