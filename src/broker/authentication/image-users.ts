/**
 * Decides whether the users defined in a Kafka container image's JAAS file or environment variables may log in. Earlier releases
 * ignored these users, so an upgrade must not give them access to a cluster that already stores its own users. A node that
 * accepts them writes an empty marker file, so that storing the first user later does not lock them out.
 */
import type { FileSystem, Logger } from '../../env/index.ts'
import { writeAtomically } from '../../log/fs/atomic-file.ts'
import { IMAGE_USERS_MARKER, META_PROPERTIES } from '../../log/fs/file-names.ts'

export class ImageUsers {
  readonly #directory: string
  readonly #isRecorded: boolean
  #isAccepted: boolean

  /** Call this before the data directory is opened: a new node accepts the users. */
  static async read(files: FileSystem, directory: string): Promise<ImageUsers> {
    // Errors are ignored here, because opening the data directory reports them later.
    const has = async (name: string): Promise<boolean> =>
      (await files.stat(`${directory}/${name}`).catch(() => null)) !== null
    return new ImageUsers(directory, await has(IMAGE_USERS_MARKER), !(await has(META_PROPERTIES)))
  }

  private constructor(directory: string, isRecorded: boolean, isNew: boolean) {
    this.#directory = directory
    this.#isRecorded = isRecorded
    this.#isAccepted = isRecorded || isNew
  }

  get isAccepted(): boolean {
    return this.#isAccepted
  }

  /** Call this once the node has the current metadata. */
  async decide(files: FileSystem, logger: Logger, hasStoredUsers: boolean): Promise<void> {
    this.#isAccepted ||= !hasStoredUsers
    if (!this.#isAccepted)
      logger.warn(
        'Ignoring the users of the JAAS file or KAFKA_CLIENT_USERS: the cluster already stores users. Remove them, or list them in sasl.bootstrap.users',
        { event: 'config.warning' },
      )
    else if (!this.#isRecorded)
      await writeAtomically(files, this.#directory, IMAGE_USERS_MARKER, new Uint8Array())
  }
}
