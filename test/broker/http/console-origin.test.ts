/** Which origins count as the console's own. */
import { expect, it } from 'vitest'
import { isAdvertisedHost, isConsoleOrigin } from '../../../src/broker/network/console-origin.ts'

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

it.each([
  ['127.0.0.1:9093', true],
  ['[::1]:9093', true],
  ['192.0.2.1:9093', false],
])('at the host %s, the console of a broker that advertises localhost is an origin: %s', (host, expected) => {
  const advertised = [{ host: 'localhost', port: 9092 }]
  expect(isConsoleOrigin('http://localhost:9092', { usesTls: false, host, advertised })).toBe(expected)
})

it.each([
  ['localhost:9092', true],
  ['C.example', true],
  ['localhost:19092', false],
  ['d.example:9092', false],
  ['', false],
])('the host %j is advertised: %s', (host, expected) => {
  const advertised = [
    { host: '127.0.0.1', port: 9092 },
    { host: 'c.example', port: 443 },
  ]
  expect(isAdvertisedHost(host, advertised)).toBe(expected)
})
