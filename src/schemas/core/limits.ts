/** The bounds on schemas and their values. docs/reference/schema-registry.md states them. */

export const SCHEMA_BYTES_MAX = 1024 * 1024
/** The maximum number of direct and indirect references of one schema, and their maximum total size. */
export const IMPORTS_MAX = 200
export const IMPORT_BYTES_MAX = 4 * SCHEMA_BYTES_MAX
/** The maximum length in characters of a schema's `metadata`, and of its `ruleSet`. */
export const EXTRAS_LENGTH_MAX = 256 * 1024
export const SUBJECT_LENGTH_MAX = 255
/** The maximum nesting of arrays and objects in a schema's JSON. Each nested Avro record takes three levels. */
export const SCHEMA_DEPTH_MAX = 128
/** The maximum nesting of a record's key or value. Recursive schemas allow any depth, which would overflow the stack. */
export const VALUE_DEPTH_MAX = 500
/** The maximum number of type pairs that one compatibility check may visit. */
export const COMPARISON_STEPS_MAX = 200_000
/** The maximum number of incompatibilities that a check reports. */
export const FINDINGS_MAX = 20
