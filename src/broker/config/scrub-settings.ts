/** Settings of the background scrub. Kafka has no equivalent. */
import { booleanConfig, longConfig } from '../../metadata/config-table.ts'

export const scrubSettingsShape = {
  isScrubEnabled: booleanConfig({
    name: 'log.scrub.enable',
    fallback: 'true',
    update: 'read-only',
    documentation:
      'Whether the broker verifies its segments in the background and repairs them from replicas.',
  }),
  scrubIntervalMs: longConfig({
    name: 'log.scrub.interval.ms',
    min: 100,
    fallback: '604800000',
    update: 'read-only',
    documentation:
      'Time between the starts of two scrub passes. The first starts at most 10 minutes after startup.',
  }),
  scrubBytesPerSecond: longConfig({
    name: 'log.scrub.io.max.bytes.per.second',
    min: 1024,
    fallback: '8388608',
    update: 'read-only',
    documentation: 'Maximum read rate of the scrub, including repairs.',
  }),
} as const
