/**
 * The meta-schemas of drafts 4 to 2020-12, which a `$ref` may use without a registered reference. They contain each draft's
 * assertions and definitions.
 */

type Keywords = Record<string, unknown>

const ADDRESS =
  /^https?:\/\/json-schema\.org\/(?:draft-0([467])\/schema|draft\/(2019|2020)-(?:09|12)\/(?:schema|meta\/([a-z-]+)))$/

/** @param address - The URL without a fragment. @returns The meta-schema's text, or null. */
export function findMetaSchema(address: string): string | null {
  const [, old, year, vocabulary] = ADDRESS.exec(address) ?? []
  if ((old ?? year) === undefined) return null
  const draft = Number(old ?? year)
  const since = (first: number, keywords: Keywords): Keywords => (draft >= first ? keywords : {})
  const each = (names: string, schema: unknown): Keywords =>
    Object.fromEntries(names.split(' ').map((name) => [name, schema]))
  const [text, flag, number, list] = ['string', 'boolean', 'number', 'array'].map((type) => ({ type }))
  const self = { $ref: '#' }
  const mapOf = (additionalProperties: unknown): unknown => ({ type: 'object', additionalProperties })
  const isFirst = draft === 4
  const count = { type: 'integer', minimum: 0 }
  const schemaArray = { type: 'array', minItems: 1, items: self }
  const stringArray = { type: 'array', items: text, uniqueItems: true, minItems: isFirst ? 1 : 0 }
  const simpleTypes = { enum: ['array', 'boolean', 'integer', 'null', 'number', 'object', 'string'] }
  const additional = isFirst ? { anyOf: [flag, self] } : self
  const vocabularies: Record<string, Keywords> = {
    core: {
      ...each(isFirst ? 'id $schema' : '$id $schema $ref', text),
      ...since(7, { $comment: text }),
      ...since(2019, { $anchor: text, $defs: mapOf(self), $vocabulary: mapOf(flag) }),
      ...(draft === 2019 && { $recursiveRef: text, $recursiveAnchor: flag }),
      ...since(2020, each('$dynamicRef $dynamicAnchor', text)),
    },
    applicator: {
      ...each('properties patternProperties', mapOf(self)),
      ...each('allOf anyOf oneOf', schemaArray),
      not: self,
      additionalProperties: additional,
      ...(draft < 2020
        ? { items: { anyOf: [self, schemaArray] }, additionalItems: additional }
        : { items: self, prefixItems: schemaArray }),
      ...since(6, each('contains propertyNames', self)),
      ...since(7, each('if then else', self)),
      ...since(2019, { dependentSchemas: mapOf(self) }),
    },
    unevaluated: since(2019, each('unevaluatedItems unevaluatedProperties', self)),
    validation: {
      type: { anyOf: [simpleTypes, { type: 'array', items: simpleTypes, minItems: 1, uniqueItems: true }] },
      enum: isFirst ? { type: 'array', minItems: 1, uniqueItems: true } : list,
      multipleOf: { type: 'number', exclusiveMinimum: 0 },
      ...each('minimum maximum', number),
      ...each('exclusiveMinimum exclusiveMaximum', isFirst ? flag : number),
      ...each('minLength maxLength minItems maxItems minProperties maxProperties', count),
      pattern: text,
      uniqueItems: flag,
      required: stringArray,
      ...since(2019, { ...each('minContains maxContains', count), dependentRequired: mapOf(stringArray) }),
    },
    'meta-data': {
      ...each('title description', text),
      ...since(6, { examples: list }),
      ...since(7, each('readOnly writeOnly', flag)),
      ...since(2019, { deprecated: flag }),
    },
    [draft === 2020 ? 'format-annotation' : 'format']: { format: text },
    content: {
      ...since(7, each('contentEncoding contentMediaType', text)),
      ...since(2019, { contentSchema: self }),
    },
    '': { definitions: mapOf(self), dependencies: mapOf({ anyOf: [self, stringArray] }) },
  }
  if (vocabulary !== undefined && !Object.hasOwn(vocabularies, vocabulary)) return null
  const groups = vocabulary === undefined ? Object.values(vocabularies) : [vocabularies[vocabulary]!]
  const counts = isFirst ? 'positiveInteger' : 'nonNegativeInteger'
  return JSON.stringify({
    type: isFirst ? 'object' : ['object', 'boolean'],
    properties: Object.fromEntries(groups.flatMap((keywords) => Object.entries(keywords))),
    ...(isFirst && { dependentRequired: { exclusiveMinimum: ['minimum'], exclusiveMaximum: ['maximum'] } }),
    [draft < 2019 ? 'definitions' : '$defs']: {
      schemaArray,
      stringArray,
      simpleTypes,
      ...each(`${counts} ${counts}Default0`, count),
    },
  })
}
