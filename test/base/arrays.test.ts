/** The replacements for spread arguments do what the calls did, also where the calls would overflow the stack. */
import { expect, it } from 'vitest'
import { latin1Of, maxOf, minOf, pushAll, replaceRange } from '../../src/base/arrays.ts'

const SIZES = [0, 1, 4096, 4097, 300_000]
const numbers = (length) => Array.from({ length }, (_, index) => index)

it.each(SIZES)('appends and replaces %i elements', (size) => {
  const items = numbers(size)
  const [appended, replaced] = [[-1], [-1, -2, -3, -4]]

  pushAll(appended, items)
  const removed = replaceRange(replaced, 1, 2, items)

  expect(appended.join()).toBe([-1, ...items].join())
  expect(replaced.join()).toBe([-1, ...items, -4].join())
  expect(removed).toEqual([-2, -3])
})

it('finds extremes as Math does', () => {
  expect([minOf(numbers(300_000)), maxOf(numbers(300_000))]).toEqual([0, 299_999])
  expect([minOf([]), maxOf([])]).toEqual([Infinity, -Infinity])
  expect([minOf([1, NaN, 0]), maxOf([1, NaN, 2])]).toEqual([NaN, NaN])
})

it.each(SIZES)('turns %i bytes into as many characters', (size) => {
  const bytes = Uint8Array.from(numbers(size))

  expect(latin1Of(bytes)).toBe(Buffer.from(bytes).toString('latin1'))
})
