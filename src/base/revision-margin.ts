/**
 * How far the key store's revision jumps when it resumes from an earlier state, so that no token from the lost writes is issued
 * again. This covers 115 days at 100,000 writes a second, and the revision has room for 4,500 such jumps.
 */
export const REVISION_MARGIN = 1e12
