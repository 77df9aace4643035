/**
 * Keeps a sign-in across reloads of one tab. The credentials are encrypted in the tab's session storage, with a non-exportable
 * key in IndexedDB. Closing the tab discards the credentials, and signing out also deletes the keys of all tabs.
 */
import type { SaslOptions } from '../../browser.ts'

interface Saved {
  /** The expiry time, which is also the ID of the encryption key in IndexedDB. */
  readonly expiresAtMs: number
  readonly iv: readonly number[]
  readonly data: readonly number[]
}

const NAME = 'millrace-sign-in'
const LIFETIME_MS = 12 * 3_600_000
/** The timeout for browser storage, which can hang. After it, the sign-in form is shown instead of an empty page. */
const STORAGE_TIMEOUT_MS = 5000
const CIPHER = 'AES-GCM'
const IV_BYTES = 12

/** Never rejects: without Web Crypto or storage, the sign-in lasts until the next reload. */
export async function saveSignIn(sasl: SaslOptions): Promise<void> {
  await attempt(async () => {
    const expiresAtMs = Date.now() + LIFETIME_MS
    const key = await crypto.subtle.generateKey({ name: CIPHER, length: 256 }, false, ['encrypt', 'decrypt'])
    const iv = crypto.getRandomValues(new Uint8Array(IV_BYTES))
    const data = await crypto.subtle.encrypt(
      { name: CIPHER, iv },
      key,
      new TextEncoder().encode(JSON.stringify(sasl)),
    )
    await withKeys((keys) => keys.put(key, expiresAtMs))
    const saved: Saved = { expiresAtMs, iv: [...iv], data: [...new Uint8Array(data)] }
    sessionStorage.setItem(NAME, JSON.stringify(saved))
  })
}

/** Null if there is none, or if it has expired. */
export function loadSignIn(): Promise<SaslOptions | null> {
  return attempt(async () => {
    const saved = readSaved()
    if (saved === null) return null
    const key = await withKeys((keys) => keys.get(saved.expiresAtMs) as IDBRequest<CryptoKey | undefined>)
    if (key === undefined) return null
    const text = await crypto.subtle.decrypt(
      { name: CIPHER, iv: new Uint8Array(saved.iv) },
      key,
      new Uint8Array(saved.data),
    )
    return JSON.parse(new TextDecoder().decode(text)) as SaslOptions
  })
}

export async function forgetSignIn(): Promise<void> {
  await attempt(async () => {
    sessionStorage.removeItem(NAME)
    await withKeys((keys) => keys.clear())
  })
}

/** Tells every tab of this browser, including this one. A copied tab has the credentials in its own memory. */
export function signOutAllTabs(): void {
  const channel = new BroadcastChannel(NAME)
  channel.postMessage(null)
  channel.close()
}

/** @returns A function that ends the watch. */
export function watchSignOut(onSignOut: () => void): () => void {
  const channel = new BroadcastChannel(NAME)
  channel.onmessage = onSignOut
  return () => channel.close()
}

function readSaved(): Saved | null {
  return JSON.parse(sessionStorage.getItem(NAME) ?? 'null') as Saved | null
}

function attempt<T>(work: () => Promise<T>): Promise<T | null> {
  const timeout = new Promise<null>((resolve) => setTimeout(resolve, STORAGE_TIMEOUT_MS, null))
  // Any failure or timeout returns null, because the remedy is always to sign in again.
  return Promise.race([work().catch(() => null), timeout])
}

/** Runs a request on the IndexedDB store of encryption keys, after deleting the expired keys. */
function withKeys<T>(use: (keys: IDBObjectStore) => IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new Error('Cannot use the storage of the browser'))
    const opening = indexedDB.open(NAME)
    opening.onupgradeneeded = () => opening.result.createObjectStore(NAME)
    opening.onerror = fail
    opening.onsuccess = () => {
      const transaction = opening.result.transaction(NAME, 'readwrite')
      const keys = transaction.objectStore(NAME)
      keys.delete(IDBKeyRange.upperBound(Date.now()))
      const request = use(keys)
      transaction.oncomplete = () => resolve(request.result)
      transaction.onabort = fail
      opening.result.close()
    }
  })
}
