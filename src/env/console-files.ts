/** The built files of the web console, which the package ships beside its code. */

export interface ConsoleFile {
  readonly bytes: Uint8Array
  readonly gzipped: Uint8Array
  /** Changes whenever `bytes` does. */
  readonly digest: string
}

/** Resolves to null if the installation lacks the file. @param name - A constant, never text from a request. */
export type ReadConsoleFile = (name: string) => Promise<ConsoleFile | null>
