/**
 * Rewrites `$dynamicRef` (JSON Schema 2020-12, section 8.2.3.2), which the validator ignores, to `$ref`. The result is equivalent
 * unless the target depends on the path by which a value reaches it.
 */
import type { Schema } from '@cfworker/json-schema'
import { quote, SchemaFault } from '../core/schema-fault.ts'

type Lookup = Record<string, Schema | boolean>

/** Registers each `$dynamicAnchor` as a plain anchor too.  */
export function addDynamicAnchors(nodes: Iterable<Schema>, lookup: Lookup): void {
  for (const node of nodes) {
    const name: unknown = node['$dynamicAnchor']
    const uri = typeof name === 'string' ? `${resourceOf(node)}#${name}` : null
    if (uri !== null && !(uri in lookup)) lookup[uri] = node
  }
}

/**
 * @param find - Resolves a `$ref`.
 * @returns A fault if a `$dynamicRef` cannot be rewritten, otherwise null.
 */
export function applyDynamicReferences(
  root: Schema | boolean,
  places: Map<Schema, string>,
  lookup: Lookup,
  find: (reference: Schema) => Schema | boolean | undefined,
): SchemaFault | null {
  const anchors = new Map<unknown, Schema[]>()
  for (const node of places.keys()) {
    const name: unknown = node['$dynamicAnchor']
    if (name !== undefined) anchors.set(name, [...(anchors.get(name) ?? []).slice(-1), node])
  }
  let fault: SchemaFault | null = null
  for (const [node, place] of [...places]) {
    const $ref: unknown = node['$dynamicRef']
    if ($ref === undefined) continue
    const refuse = (cause: string): void => {
      fault ??= new SchemaFault(`${place}/$dynamicRef`, `${quote($ref)} ${cause}`)
    }
    let target =
      typeof $ref === 'string' && URL.canParse($ref, resourceOf(node))
        ? find({ $ref, __absolute_ref__: new URL($ref, resourceOf(node)).href.replace(/#$/, '') })
        : undefined
    if (
      typeof $ref !== 'string' ||
      target === undefined ||
      (typeof target === 'object' && !places.has(target))
    ) {
      refuse('is neither in this schema nor among its references')
      continue
    }
    const [, name = ''] = $ref.split('#')
    if (typeof target === 'object' && target['$dynamicAnchor'] === name && anchors.get(name)!.length > 1) {
      // Resolve to the root schema's dynamic anchor of this name: the outermost resource that has the anchor wins, and every
      // evaluation starts at the root.
      target = typeof root === 'object' ? lookup[`${resourceOf(root)}#${name}`] : undefined
      if (typeof target !== 'object' || target['$dynamicAnchor'] !== name) {
        refuse('has several possible targets; declare its $dynamicAnchor in the root schema, or use $ref')
        continue
      }
    }
    const reference = { $ref: `urn:dynamic:${places.size}` }
    lookup[reference.$ref] = target
    places.set(reference, `${place}/$dynamicRef`)
    node.allOf = [...(node.allOf ?? []), reference]
    delete node['$dynamicRef']
  }
  return fault
}

function resourceOf({ __absolute_uri__: uri = '' }: Schema): string {
  return uri.split('#')[0]!
}
