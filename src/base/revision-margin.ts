/**
 * How far the revision jumps when the key store continues from an earlier state, so that no token of the lost part repeats. At
 * 100,000 writes a second it is 115 days, and the revision has room for 4,500 such jumps.
 */
export const REVISION_MARGIN = 1e12
