/**
 * An alias of `any`, for the few declarations that must compile with programs written for two releases with incompatible types.
 * It is used only in types.
 */

// eslint-disable-next-line @typescript-eslint/no-explicit-any -- No other type is assignable in both directions.
export type Unchecked = any
