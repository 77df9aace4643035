/** The bounds on schemas and their values. docs/reference/schema-registry.md states them. */

export const SCHEMA_BYTES_MAX = 1024 * 1024
/** Direct and indirect references of one schema, and their total size. */
export const IMPORTS_MAX = 200
export const IMPORT_BYTES_MAX = 4 * SCHEMA_BYTES_MAX
/** Characters of a schema's `metadata`, and of its `ruleSet`. */
export const EXTRAS_LENGTH_MAX = 256 * 1024
export const SUBJECT_LENGTH_MAX = 255
/** Levels of arrays and objects in a schema's JSON. A nested Avro record takes three. */
export const SCHEMA_DEPTH_MAX = 128
/** Levels of a key or value. Recursive schemas allow any depth, and the stack does not. */
export const VALUE_DEPTH_MAX = 500
/** Pairs of types that one comparison may visit. */
export const COMPARISON_STEPS_MAX = 200_000
/** Incompatibilities that a check reports. */
export const FINDINGS_MAX = 20
