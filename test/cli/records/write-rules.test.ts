/** Encoding with a schema that has data rules, which Millrace does not run. */
import { expect, it } from 'vitest'
import { useBroker } from '../embedded.ts'

const broker = useBroker()
const ENCRYPT = { name: 'cards', kind: 'TRANSFORM', type: 'ENCRYPT', mode: 'WRITEREAD' }
const REFUSAL = /Cannot encode with schema \d+: it has the write rule 'cards' \(ENCRYPT\)/
const schema = '"string"'

async function register(ruleSet) {
  const topic = await broker.createTopic()
  const subject = `${topic}-value`
  return { topic, subject, id: await broker.client.schemas().register(subject, { schema, ruleSet }) }
}

it.each([
  ['domainRules', {}, true],
  ['domainRules', { mode: 'WRITE' }, true],
  ['domainRules', { mode: undefined }, true],
  ['domainRules', { disabled: false, onFailure: 'ERROR,NONE' }, true],
  ['encodingRules', {}, true],
  ['domainRules', { disabled: true }, false],
  ['domainRules', { mode: 'READ' }, false],
  ['domainRules', { onFailure: 'NONE' }, false],
  ['domainRules', { onFailure: 'NONE,ERROR' }, false],
  ['migrationRules', { mode: 'UPGRADE' }, false],
])('%s with %j: refused is %s', async (list, change, isRefused) => {
  const { subject } = await register({ [list]: [{ ...ENCRYPT, ...change }] })
  const schemas = broker.client.schemas()
  for (const options of [{ subject }, { subject, schema }, { subject, schema, register: false }]) {
    const encodings = [
      async () => (await schemas.serde(options)).serialize('secret'),
      async () => (await schemas.jsonEncoder(options))('"secret"'),
    ]
    for (const encode of encodings)
      if (isRefused) await expect(encode()).rejects.toThrow(REFUSAL)
      else expect(Buffer.from(await encode()).toString()).toContain('secret')
  }
})

it('writes nothing from a producer or the command, but still decodes', async () => {
  const { topic, subject, id } = await register({ domainRules: [ENCRYPT] })
  const value = await broker.client.schemas().serde({ subject })
  await expect(broker.client.producer({ value }).send({ topic, value: 'secret' })).rejects.toThrow(REFUSAL)
  const refused = await broker.millrace(`produce ${topic} --encode`, '"secret"\n')
  expect([refused.code === 0, refused.err]).toEqual([false, expect.stringMatching(REFUSAL)])
  expect((await broker.millrace(`consume ${topic} -e`)).out).toBe('')
  const stored = Buffer.from([0, 0, 0, 0, 0, 2, 120])
  stored.writeInt32BE(id, 1)
  expect([await value.decode(stored), value.serialize(null)]).toEqual(['x', null])
})
