/** The driver of Apache Kafka's Java client, which install.sh has built into COMPAT_JAVA_TARGET. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { CompatClient } from './capabilities.ts'
import { LineDriver } from './line-driver.ts'

const target = process.env['COMPAT_JAVA_TARGET'] ?? ''
const isThere = existsSync(join(target, 'classes', 'CompatDriver.class'))

/** Short-lived processes: little compiling, and warnings alone. */
const COMMAND = [
  'java',
  '-XX:TieredStopAtLevel=1',
  '-XX:+UseSerialGC',
  '-Xmx256m',
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
  '-cp',
  `${target}/classes:${target}/dependency/*`,
  'CompatDriver',
]

export const javaClient: Pick<CompatClient, 'missing' | 'open'> = {
  missing: isThere ? null : 'COMPAT_JAVA_TARGET has no compiled driver',
  open: (settings) => new LineDriver(COMMAND, settings),
}
