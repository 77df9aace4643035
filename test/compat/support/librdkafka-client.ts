/** The driver of librdkafka, through its Python binding. */
import { join } from 'node:path'
import type { CompatClient } from './capabilities.ts'
import { LineDriver } from './line-driver.ts'
import { findProgram } from './programs.ts'

const DRIVER = join(import.meta.dirname, '../drivers/librdkafka.py')

/** @param variable - The environment variable that names the Python interpreter. */
export function librdkafkaClient(variable = 'COMPAT_PYTHON'): Pick<CompatClient, 'missing' | 'open'> {
  const { path, missing } = findProgram(variable, ['-c', 'import confluent_kafka'])
  return { missing, open: (settings) => new LineDriver([path, '-u', DRIVER], settings) }
}
