/** Saves data as a file. */

/** How long the object URL is kept, because the browser reads it after the click has returned. */
const URL_LIFETIME_MS = 10_000

export function download(fileName: string, parts: BlobPart[]): void {
  const link = document.createElement('a')
  // With this type, a browser never renders a record as a page of the console's origin.
  link.href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }))
  link.download = fileName
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), URL_LIFETIME_MS)
}
