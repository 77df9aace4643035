/** Helpers for the tests of `backup` and `restore`. */
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { checksumList } from '../../../src/transfer/backup/checksums.ts'

export const sha256 = (bytes) => createHash('sha256').update(bytes).digest('hex')
export const manifestOf = (directory) => JSON.parse(readFileSync(join(directory, 'manifest.json'), 'utf8'))

/** Changes the manifest and gives it matching checksums, as someone who forges a backup would. */
export function forge(directory, change) {
  const manifest = manifestOf(directory)
  change(manifest)
  const text = JSON.stringify(manifest)
  writeFileSync(join(directory, 'manifest.json'), text)
  writeFileSync(join(directory, 'SHA256SUMS'), checksumList(sha256(text), manifest))
}

/** The committed records of a topic by partition, with bytes as Latin-1, which is lossless. */
export async function committed(client, topic) {
  const decode = (bytes) => (bytes === null ? null : Buffer.from(bytes).toString('latin1'))
  const consumer = client.consumer({
    topics: [topic],
    from: 'beginning',
    untilEnd: true,
    isolation: 'read_committed',
  })
  const records = []
  for await (const { partition, offset, timestamp, key, value, headers } of consumer) {
    const pairs = headers.map((header) => [header.key, decode(header.value)])
    records.push({ partition, offset, timestamp, key: decode(key), value: decode(value), headers: pairs })
  }
  await consumer.close()
  return records.sort((a, b) => a.partition - b.partition)
}

export const withoutOffsets = (records) => records.map((record) => ({ ...record, offset: undefined }))

export async function overridesOf(client, name, type = 'topic') {
  const [{ configs }] = await client.admin().describeConfigs([{ type, name }])
  return Object.fromEntries(
    configs.filter(({ source }) => source === type).map((one) => [one.name, one.value]),
  )
}
