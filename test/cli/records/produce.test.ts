/** The input formats of `produce`. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { readLines } from '../../../cli/records/input-lines.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { useBroker } from '../embedded.ts'

const { millrace, createTopic, read } = useBroker()
const utf16 = (text) => Buffer.from(text, 'utf16le')

async function produce(flags, input = '', partitions = 1) {
  const topic = await createTopic([], partitions)
  const result = await millrace(`produce ${topic} ${flags}`, input)
  const records = await read(topic)
  return { ...result, records, values: records.map(({ value }) => value) }
}

function file(content) {
  const path = join(temporaryDirectory('input'), 'input.txt')
  writeFileSync(path, content)
  return path
}

describe('text input', () => {
  const windows = '\ufeffk:ü😀\r\n\r\nk:w\r\n'

  it.each([
    ['BOM and CRLF', Buffer.from(windows), {}],
    ['UTF-16LE', utf16(windows), {}],
    ['UTF-16BE', utf16(windows).swap16(), {}],
    ['UTF-16 without a BOM', utf16(windows.slice(1)), { encoding: 'utf-16le' }],
    ['mixed line endings', Buffer.from('k:ü😀\r\r\n\ufeffk:w\n'), { input: 'text' }],
  ])('reads %s like the clean file, at any chunk size', async (_, bytes, options) => {
    for (let size = 1; size <= bytes.length; size++) {
      const chunks = []
      for (let at = 0; at < bytes.length; at += size) chunks.push(bytes.subarray(at, at + size))
      const lines = []
      for await (const some of readLines(
        Readable.from(chunks),
        { input: 'auto', ...options },
        () => undefined,
      ))
        lines.push(...some.map((line) => Buffer.from(line).toString()))
      expect(lines).toEqual(['k:ü😀', '', 'k:w'])
    }
  })

  it('sends equal keys to one partition despite a BOM, and reports the conversion', async () => {
    const { records, err } = await produce('-k :', '\ufeffk:v\r\nk:w\r\n', 7)
    const { partition } = records[0]
    expect(records).toMatchObject(['v', 'w'].map((value) => ({ key: 'k', value, partition })))
    expect(err).toMatch(/BOM.*--input raw.*\n.*CRLF.*--input raw.*\n2 records/)
  })

  it.each([
    ['a\nb\r\n', ['a', 'b\r']],
    ['a\n\ufeffb\n', ['a', '\xef\xbb\xbfb']],
    ['a\rb\r', ['a\rb']],
  ])('names --input text for the ambiguous input %j', async (input, values) => {
    expect(await produce('-q', input)).toMatchObject({ values, err: expect.stringContaining('--input text') })
  })

  it.each([
    ['not valid UTF-16LE text', Buffer.from('fffe000061000000', 'hex')],
    ['not valid UTF-16LE', Buffer.from('fffe610062', 'hex')],
  ])('writes nothing and reports "%s"', async (message, input) => {
    expect(await produce('-q', input)).toMatchObject({
      code: 1,
      values: [],
      err: expect.stringContaining(message),
    })
  })

  it('stops at a line in Latin-1 with --input text, and otherwise keeps its bytes', async () => {
    const input = Buffer.concat([Buffer.from('\ufffd\n'), Buffer.from('Zoë\nb\n', 'latin1')])
    const err = expect.stringMatching(/line 2: it is not valid UTF-8.*Save it as UTF-8/s)
    expect(await produce('-i text', input)).toMatchObject({ code: 1, values: ['\xef\xbf\xbd'], err })
    expect(await produce('-q', input)).toMatchObject({ values: ['\xef\xbf\xbd', 'Zoë', 'b'], err: '' })
  })

  it('keeps every byte with --input raw and --input whole', async () => {
    const input = Buffer.from('\xff\xfea\r\n\0\r\n', 'latin1')
    expect(await produce('-q -i raw', input)).toMatchObject({ values: ['\xff\xfea\r', '\0\r'], err: '' })
    expect((await produce(`-i whole --key k ${file(input)}`)).records).toMatchObject([
      { key: 'k', value: input.toString('latin1') },
    ])
  })

  it('writes tombstones only on request', async () => {
    expect((await produce('-k : -Z', 'a:\nb:1\n')).values).toEqual([null, '1'])
    expect((await produce('-k :', 'a:\n')).values).toEqual([''])
  })
})

describe('input that resembles UTF-16 without a BOM', () => {
  it.each([
    ['utf-16le', 'a\0b\0c\0'],
    ['utf-16be', '\0a\0b\0c'],
  ])('is kept with a note that names %s, but is no text', async (encoding, line) => {
    const err = expect.stringContaining(`--encoding ${encoding}`)
    expect(await produce('-q', `${line}\n`)).toMatchObject({ code: 0, values: [line], err })
    expect(await produce('-q -i text', `${line}\n`)).toMatchObject({ code: 1, values: [], err })
  })
})

describe('blank lines', () => {
  it('are records with a note, or are skipped if they lack a key', async () => {
    const note = (text) => ({ code: 0, err: expect.stringContaining(text) })
    expect(await produce('-q', '1\n\n')).toMatchObject({ values: ['1', ''], ...note('--input jsonl') })
    expect(await produce('-q -k :', 'a:1\n \nb:2\n\n')).toMatchObject({
      values: ['1', '2'],
      ...note('skipping blank'),
    })
    expect(await produce('-q -i raw', '1\n\n')).toMatchObject({ values: ['1', ''], err: '' })
  })
})

describe('--input jsonl', () => {
  it('writes each value byte for byte, and skips blank lines', async () => {
    const big = '{"id": 12345678901234567890}'
    expect(await produce('-q -i jsonl', utf16(`\ufeff${big}\r\n \r\n7\r\n\r\n`))).toMatchObject({
      values: [big, '7'],
      err: '',
    })
    expect((await produce('-i jsonl -k : -Z', 'a:{"b":1}\n\nc:\n')).values).toEqual(['{"b":1}', null])
    expect((await produce('-i jsonl', '[{"a":1},{"a":2}]\n')).err).toContain('each JSON array as one record')
  })

  it.each([
    ['1\n\n{"a":\n2\n', ['1'], 'line 3: it is not valid JSON'],
    ['[\n  {"a":1}\n]\n', [], 'one JSON array'],
    ['[{"a":1},\n{"a":2}]\n', [], 'one JSON array'],
    ['{\n  "a": 1\n}\n', [], 'a JSON object over several lines'],
    [Buffer.from('"\xe9"\n', 'latin1'), [], 'not valid UTF-8'],
  ])('stops at the invalid line of %j', async (input, values, message) => {
    expect(await produce('-i jsonl', input)).toMatchObject({
      code: 1,
      values,
      err: expect.stringContaining(message),
    })
  })
})

describe('files', () => {
  it('are read in order, each with its own encoding', async () => {
    const { values } = await produce(`${file('a')} - ${file('\ufeff')} ${file(utf16('\ufeffc\r\n'))}`, 'b\n')
    expect(values).toEqual(['a', 'b', 'c'])
  })

  it('must all exist before anything is written', async () => {
    expect(await produce(`${file('a')} ${file('')}.missing`)).toMatchObject({ code: 5, values: [] })
  })

  it('are named with the failing line', async () => {
    const bad = file('k:2\nno key\nk:3\n')
    const { err, values } = await produce(`-k : ${file('k:1\n')} ${bad} ${file('k:4\n')}`)
    expect(err).toContain(`Cannot write line 2 of ${bad}: it has no key separator`)
    expect(values).toEqual(['1', '2'])
  })
})

describe('--input ndjson', () => {
  it('copies keys, values, headers, timestamps and partitions exactly', async () => {
    const binary = Uint8Array.from({ length: 256 }, (_, byte) => byte)
    const payloads = [null, '', 'null', '\ufeffü😀\u2028\r\n', binary]
    const records = payloads.flatMap((key, partition) =>
      payloads.map((value, index) => ({
        key,
        value,
        partition,
        timestamp: index - 1,
        headers: [
          ['ü', key],
          ['ü', value],
        ],
      })),
    )
    const source = await createTopic(records, payloads.length)
    const { out } = await millrace(`tail ${source} --from earliest -e -o ndjson`)
    const copy = await produce('--input ndjson --keep-partition', out, payloads.length)
    expect(copy.records).toHaveLength(records.length)
    expect(copy.records).toEqual(await read(source))
    expect((await produce('--input ndjson', out)).records).toHaveLength(records.length)
    expect((await produce('--input ndjson --keep-partition', out)).err).toContain('has no partition')
  })

  it.each([
    ['{"key":"k"}', 'has no "value"'],
    ['{"Key":"k","value":"v"}', 'unknown field "Key"'],
    ['{"value":{"id":1}}', 'must be a string or null'],
    ['{"value":"a!b","valueEncoding":"base64"}', 'not valid base64'],
    ['{"value":"\\ud800"}', 'not valid utf8'],
    ['{"value":"","timestampMs":1.5}', 'must be an integer'],
    ['{"value":"","headers":{}}', 'must be an array'],
    ['[', 'not valid JSON'],
  ])('stops at %s', async (line, message) => {
    const { code, err, values } = await produce('-i ndjson', `{"value":"a"}\n\n${line}\n{"value":"b"}\n`)
    expect({ code, values }).toEqual({ code: 1, values: ['a'] })
    expect(err).toMatch(new RegExp(`line 3: .*${message}`))
  })
})
