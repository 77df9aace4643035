/** Helpers for tests of the object store adapters. */
import { ObjectStoreError, type ObjectStore } from '../../src/env/object-store.ts'

export const utf8 = (text: string): Uint8Array[] => [new TextEncoder().encode(text)]

export const readText = async (store: ObjectStore, key: string): Promise<string> =>
  new TextDecoder().decode(await store.get(key))

export async function listNames(store: ObjectStore, directory = '', startAfter?: string): Promise<string[]> {
  const names: string[] = []
  for await (const { name } of store.list(directory, startAfter)) names.push(name)
  return names
}

/** @returns `ok`, or the error as `CODE: message`. Any other kind of error is thrown. */
export async function outcome(call: Promise<unknown>): Promise<string> {
  try {
    await call
    return 'ok'
  } catch (error) {
    if (error instanceof ObjectStoreError) return `${error.code}: ${error.message}`
    throw error
  }
}

/** The outcomes of a put, a get, a listing and a remove. */
export function outcomesOfAll(store: ObjectStore): Promise<string[]> {
  const calls = [store.put('a', utf8('x')), store.get('b'), listNames(store), store.remove(['c'])]
  return Promise.all(calls.map(outcome))
}
