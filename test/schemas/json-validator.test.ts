/** What we rely on in `@cfworker/json-schema`. Its version 4.6 fails these tests. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { SchemaFault } from '../../src/schemas/core/schema-fault.ts'
import { ValueWriter } from '../../src/schemas/core/value-writer.ts'
import { jsonCodecs } from '../../src/schemas/json/json-codecs.ts'
import { sourceOf } from './support.ts'

const PAIR = { type: 'array', items: [{ type: 'number' }, { type: 'number' }] }

function encodeWith(referenced, at) {
  const imports = [{ name: 'point.json', text: JSON.stringify(referenced) }]
  const source = sourceOf('JSON', { type: 'object', properties: { at: { $ref: 'point.json' } } }, imports)
  jsonCodecs.encoder(source, { isJson: false, usesBigInt: false })(new ValueWriter(), { at })
}

it.each(['draft-04', 'draft-07'])('judges a tuple in a referenced schema of %s', (draft) => {
  const open = { $schema: `http://json-schema.org/${draft}/schema#`, ...PAIR }
  const closed = { ...open, additionalItems: false }
  expect(() => encodeWith(closed, [52.5, 13.4])).not.toThrow()
  expect(() => encodeWith(closed, [52.5, 13.4, 0])).toThrow(SchemaFault)
  expect(() => encodeWith(open, ['north', 13.4])).toThrow(SchemaFault)
})

it('is pinned, because an installation does not use our lock file', () => {
  const { dependencies } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
  expect(dependencies['@cfworker/json-schema']).toMatch(/^\d+\.\d+\.\d+$/)
})
