/** Normalizes the line ends with which editors save a schema. */

/** Removes a byte order mark and converts line ends to LF, so that neither changes a schema's ID. */
export function cleanText(text: string): string {
  return text.replace(/^\ufeff/, '').replace(/\r\n?/g, '\n')
}
