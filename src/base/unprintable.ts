/** Escapes the characters of untrusted text that could control a terminal, forge a line, or let one name pass for another. */

/**
 * Controls, halves of surrogate pairs, line and paragraph separators, marks that reorder text, and spaces without width. Joiners
 * and Unicode tags are not included, because emoji need them.
 */
const UNPRINTABLE = /[\p{Cc}\p{Cs}\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff]/gu

/** Writes each such character as `\uXXXX`, or as its entry in `exceptions`. */
export function escapeUnprintable(text: string, exceptions: Readonly<Record<string, string>>): string {
  return text.replace(
    UNPRINTABLE,
    (character) => exceptions[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
