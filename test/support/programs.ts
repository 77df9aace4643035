/**
 * Foreign programs that some tests need and not every machine has. Tests without their program are skipped by name: the
 * name of the suite then ends with what is missing.
 */
import { spawnSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'

export interface Program {
  readonly name: string
  readonly command: string
  /** Why it cannot be used here; null when it can. */
  readonly missing: string | null
}

function probe(name: string, command: string | undefined, args: readonly string[], missing: string): Program {
  const isThere = command !== undefined && spawnSync(command, args, { stdio: 'ignore' }).status === 0
  return { name, command: command ?? name, missing: isThere ? null : missing }
}

export const kcat = (): Program => probe('kcat', 'kcat', ['-V'], 'kcat is not in the PATH')

export const nginx = (): Program => probe('nginx', 'nginx', ['-v'], 'nginx is not in the PATH')

export const zsh = (): Program => probe('zsh', 'zsh', ['--version'], 'zsh is not in the PATH')

export const minio = (): Program => probe('minio', 'minio', ['--version'], 'minio is not in the PATH')

/** Version 3, unlike the LibreSSL of macOS, has providers. */
export const openssl = (): Program =>
  probe('openssl', 'openssl', ['list', '-providers'], 'OpenSSL 3 is not in the PATH')

/** librdkafka by its Python binding. */
export const confluentKafka = (): Program =>
  probe(
    'confluent-kafka',
    process.env['PYTHON_WITH_CONFLUENT_KAFKA'],
    ['-c', 'import confluent_kafka'],
    'PYTHON_WITH_CONFLUENT_KAFKA names no Python that can import confluent_kafka',
  )

/** kafka-python, in the same interpreter. */
export const kafkaPython = (): Program =>
  probe(
    'kafka-python',
    process.env['PYTHON_WITH_CONFLUENT_KAFKA'],
    ['-c', 'import kafka; assert int(kafka.__version__.split(".")[0]) >= 2'],
    'PYTHON_WITH_CONFLUENT_KAFKA names no Python that can import kafka (kafka-python 2 or later)',
  )

export function chromium(): Program {
  const named = process.env['CHROMIUM']
  const candidates = named === undefined ? ['chromium', 'chromium-browser', 'google-chrome'] : [named]
  const found = candidates.find((command) => spawnSync(command, ['--version']).status === 0)
  const missing =
    found === undefined ? 'no Chromium: neither CHROMIUM names one nor is one in the PATH' : null
  return { name: 'chromium', command: found ?? 'chromium', missing }
}

/** The name of a test that is skipped when something is missing: ends with the reason then. */
export function withReason(name: string, missing: string | null): string {
  return missing === null ? name : `${name} [${missing}]`
}

/** `describe` for tests of a program: runs them, or skips them with the reason in the name. */
export function skipUnless(program: Program): (name: string, tests: () => void) => void {
  const { missing } = program
  return (name, tests) => {
    describe.skipIf(missing !== null)(withReason(name, missing), tests)
  }
}

/**
 * A test to follow that of a load in which a program takes part where it is installed: says that it did, or is skipped with the
 * reason in the name.
 *
 * @param acknowledgedCount - Records of the program that were acknowledged.
 */
export function itTookPart({ name, missing }: Program, acknowledgedCount: () => number): void {
  it.skipIf(missing !== null)(withReason(`${name} wrote, too`, missing), () =>
    expect(acknowledgedCount()).toBeGreaterThan(0),
  )
}
