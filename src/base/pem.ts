/**
 * Repairs PEM text that was pasted from YAML, a web page, a properties file or a variable. OpenSSL silently skips blocks that
 * such pasting has reformatted.
 */
import { findTextFault, type TextFault } from './decode-text.ts'

const PEM_BLOCK = /-----BEGIN ([A-Z\d ]+)-----(.*?)-----END \1-----/gs
/** Also matches a block that is incomplete, or has NULs between its letters. */
const DAMAGED_BLOCK = /-\0*B\0*E\0*G\0*I\0*N.*?(?:-END [^\r\n]*?-----|$)/gs

/** Checks only the blocks, because the text around them is a comment. */
export function findPemFault(text: string): TextFault | null {
  for (const { 0: block, index } of text.matchAll(DAMAGED_BLOCK)) {
    const fault = findTextFault(text, 'value', index, index + block.length)
    if (fault !== null) return fault
  }
  return null
}

/** The complete blocks, each without indentation and with its line breaks. */
export function findPemBlocks(text: string): string[] {
  const plain = text.replace(/[\u200b-\u200d\u2060\ufeff]/g, '').replace(/[^\S\r\n]/g, ' ')
  return Array.from(plain.matchAll(PEM_BLOCK), ([block, label = '', body = '']) => {
    // Keep the line breaks of a traditional encrypted key, whose headers must be on their own lines.
    if (body.includes('Proc-Type:')) return `${block.replace(/^ +/gm, '')}\n`
    // Remove backslashes too: they escape a line break, or continue a line of a properties file.
    const lines = body.replace(/\s|\\+[rn]?/g, '').replace(/.{1,64}/g, '$&\n')
    return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`
  })
}
