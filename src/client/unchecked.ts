/** For the few declarations that must fit the programs of two releases whose types contradict each other. No code uses it. */

// eslint-disable-next-line @typescript-eslint/no-explicit-any -- No other type is assignable in both directions.
export type Unchecked = any
