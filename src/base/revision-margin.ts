/**
 * How far the key store's revision jumps after a quorum recovery or a restore, which may have lost writes, so that no lock token
 * from those writes is issued again. This covers 115 days at 100,000 writes a second, and the revision has room for 4,500 such
 * jumps.
 */
export const REVISION_MARGIN = 1e12
