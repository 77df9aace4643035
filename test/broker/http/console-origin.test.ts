/** Which origins count as the console's own. */
import { expect, it } from 'vitest'
import { isConsoleOrigin } from '../../../src/broker/network/console-origin.ts'

it.each([
  ['https://b.example:9092', true],
  ['https://c.example', true],
  ['http://b.example:9092', false],
  ['https://b.example:9093', false],
  ['https://localhost:9092', false],
  ['null', false],
])('on a TLS listener, %s is a console origin: %s', (origin, expected) => {
  const advertised = [
    { host: 'b.example', port: 9092 },
    { host: 'c.example', port: 443 },
  ]
  expect(isConsoleOrigin(origin, { usesTls: true, host: 'a.example:9092', advertised })).toBe(expected)
})
