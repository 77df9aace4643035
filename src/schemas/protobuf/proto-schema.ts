/** Parses a Protobuf schema and its imports from `.proto` text or a base64 FileDescriptorProto, and serializes it as such a descriptor. */
import { toBase64 } from '../../base/base64.ts'
import { isList, isObject } from '../core/exact-json.ts'
import { inImport, quote, SchemaFault } from '../core/schema-fault.ts'
import type { SchemaSource } from '../core/schema-types.ts'
import { ValueReader } from '../core/value-reader.ts'
import { ValueWriter } from '../core/value-writer.ts'
import { fromBase64 } from '../core/values.ts'
import { DESCRIPTOR_FILE, findBuiltInFile } from './built-in-files.ts'
import type { FileDescriptor, MessageDescriptor } from './descriptor.ts'
import { readMessage } from './proto-decoder.ts'
import { writeMessage } from './proto-encoder.ts'
import { descriptorFile, parseProto } from './proto-parser.ts'
import { findOption, optionValue, printProto } from './proto-printer.ts'
import { ProtoTypes, type ProtoMessage } from './proto-types.ts'

export interface ProtoSchema {
  /** The `.proto` text as given, or as printed from the descriptor. */
  readonly text: string
  readonly file: FileDescriptor
  /**
   * True if the schema arrived as a descriptor in which some field lacks `json_name`. That identifies Python's serializer, which counts
   * map entry types in message indexes. JavaScript's serializer does not count them, and always fills in `json_name`.
   */
  readonly countsMapEntries?: boolean
  /** The top-level messages of the file. */
  readonly messages: readonly ProtoMessage[]
  /** The types of the file and its imports. */
  readonly types: ProtoTypes
  /** The types of descriptor.proto, with the custom options of the file and its imports. */
  readonly descriptorTypes: ProtoTypes
}

const PLAIN = { isJson: false, usesBigInt: false }
const FILE_TYPE = 'google.protobuf.FileDescriptorProto'

let plainTypes: ProtoTypes | undefined

/** @param isFormer - Reads options by the old rules, from before `millrace.version` 4; see `FormatRules.identifyFormerly`. */
export function parseProtoSchema(source: SchemaSource, isFormer = false): ProtoSchema {
  const bytes = descriptorBytes(source.text)
  if (bytes === null) return { text: source.text, ...link(parseProto(source.text, isFormer), source) }
  // Decode twice, because custom options can be decoded only once the imports are known. Then parse the printed text, to apply
  // the parser's checks.
  const { descriptorTypes } = link(decodeFile(bytes, builtInTypes()), source)
  const file = decodeFile(bytes, descriptorTypes, isFormer)
  const countsMapEntries = file.message_type.some(lacksJsonName)
  const text = printProto(link(file, source), false, isFormer)
  return { text, countsMapEntries, ...link(parseProto(text, isFormer), source) }
}

/** Encodes the schema as a base64 FileDescriptorProto. Options that no imported file defines are omitted. */
export function serializeProto({ file, descriptorTypes }: ProtoSchema): string {
  const type = descriptorTypes.messages.get(FILE_TYPE)!
  const writer = new ValueWriter()
  writeMessage(writer, type, withKnownOptions({ ...file, name: 'default' }, type, file.package ?? ''), PLAIN)
  return toBase64(writer.toBytes())
}

/** Decodes the text if it is base64, and otherwise returns null. Any `.proto` text that declares something has a character outside base64. */
function descriptorBytes(text: string): Uint8Array | null {
  return /^[\w+/]+=*$/.test(text.trim()) ? fromBase64(text) : null
}

function decodeFile(bytes: Uint8Array, types: ProtoTypes, isFormer = false): FileDescriptor {
  try {
    const style = { ...PLAIN, omitsZeros: !isFormer }
    const file = readMessage(new ValueReader(bytes), types.messages.get(FILE_TYPE)!, style) as FileDescriptor
    if (file.syntax === 'proto2' || file.syntax === '') delete file.syntax
    if (file.package === '') delete file.package
    return file
  } catch (error) {
    if (!(error instanceof SchemaFault)) throw error
    throw new SchemaFault(
      '',
      `it is neither .proto text nor a FileDescriptorProto in base64 (${error.message})`,
    )
  }
}

function lacksJsonName({ field, nested_type: nested }: MessageDescriptor): boolean {
  return field.some((one) => one.json_name === undefined) || nested.some(lacksJsonName)
}

function link(file: FileDescriptor, { imports }: SchemaSource): Omit<ProtoSchema, 'text'> {
  const types = new ProtoTypes()
  const texts = new Map(imports.map(({ name, text }) => [name, text]))
  const states = new Map<string, 'open' | 'linked'>()
  const addImports = ({ dependency }: FileDescriptor): void => {
    for (const path of dependency) {
      if (states.get(path) === 'open')
        throw new SchemaFault(`import ${quote(path)}`, 'the file imports itself')
      if (states.has(path)) continue
      const text = texts.get(path) ?? findBuiltInFile(path)
      if (text === null && path !== DESCRIPTOR_FILE)
        throw new SchemaFault(
          `import ${quote(path)}`,
          'no reference has this name; register the file and add a reference to it',
        )
      states.set(path, 'open')
      inImport(path, () => {
        const bytes = descriptorBytes(text ?? '')
        const imported =
          path === DESCRIPTOR_FILE
            ? descriptorFile()
            : bytes === null
              ? parseProto(text!)
              : decodeFile(bytes, builtInTypes())
        addImports(imported)
        types.add(imported)
      })
      states.set(path, 'linked')
    }
  }
  addImports(file)
  return {
    file,
    messages: types.add(file),
    types,
    descriptorTypes: states.has(DESCRIPTOR_FILE) ? types : builtInTypes(),
  }
}

function builtInTypes(): ProtoTypes {
  if (plainTypes === undefined) (plainTypes = new ProtoTypes()).add(descriptorFile())
  return plainTypes
}

/** Converts options to the names and shapes that their types declare, because the text does not show which options are lists. */
function withKnownOptions(value: unknown, type: ProtoMessage, scope: string): unknown {
  if (!isObject(value)) return value
  const entries = Object.entries(value).flatMap(([key, item]) => {
    const field = findOption(type, key, scope)
    if (field === undefined) return []
    const items = (isList(item) ? item : [item]).map((one) =>
      'message' in field.type ? withKnownOptions(one, field.type.message, scope) : optionValue(one, field),
    )
    const isMap = 'message' in field.type && field.type.message.isMapEntry
    const map = (): unknown =>
      Object.fromEntries(items.filter(isObject).map((entry) => [String(entry['key']), entry['value']]))
    const shaped = isMap ? map() : field.isRepeated ? items : items.at(-1)
    return !type.name.endsWith('Options') || isWritable(type, { [field.name]: shaped })
      ? [[field.name, shaped] as const]
      : []
  })
  return Object.fromEntries(entries)
}

function isWritable(type: ProtoMessage, value: unknown): boolean {
  try {
    writeMessage(new ValueWriter(), type, value, PLAIN)
    return true
  } catch (error) {
    if (error instanceof SchemaFault) return false
    throw error
  }
}
