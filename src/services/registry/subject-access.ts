/** Permissions on subjects. The subjects `TOPIC-key` and `TOPIC-value` follow the ACLs of their topic until an ACL names them. */
import { SUBJECT_RESOURCE_PREFIX } from '../../base/subject-names.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import { quote } from '../../schemas/core/schema-fault.ts'
import type { OperationName } from '../../security/acl.ts'
import type { Access } from '../../broker/authorization/authorizer.ts'

export class SubjectAccess {
  /** The client's permissions; null if it is unrestricted. */
  readonly #access: Access | null

  constructor(access: Access | null) {
    this.#access = access
  }

  mayRead(subject: string): boolean {
    return this.#allows('DESCRIBE', subject)
  }

  /** @param subject - Null checks the operation on the cluster. @throws {RegistryError} `FORBIDDEN`. */
  require(operation: OperationName, subject: string | null): void {
    if (
      subject === null
        ? this.#access?.check(operation, 'CLUSTER') !== false
        : this.#allows(operation, subject)
    )
      return
    if (subject !== null) this.#access?.auditDenial(operation, 'TOPIC', SUBJECT_RESOURCE_PREFIX + subject)
    const resource = subject === null ? 'the cluster' : `subject ${quote(subject)}`
    throw new RegistryError(
      'FORBIDDEN',
      `Cannot access the schema registry: ${operation} on ${resource} is required`,
    )
  }

  /**
   * Requires DESCRIBE on at least one subject that uses the schema. The error does not reveal the subjects. @throws
   * {RegistryError} `FORBIDDEN`.
   */
  requireSchema(id: number, uses: Iterable<{ readonly subject: string }>): void {
    for (const { subject } of uses) if (this.mayRead(subject)) return
    this.#access?.auditDenial('DESCRIBE', 'TOPIC', `@schemas/${id}`)
    throw new RegistryError(
      'FORBIDDEN',
      `Cannot read schema ${id}: DESCRIBE on one of its subjects is required`,
    )
  }

  #allows(operation: OperationName, subject: string): boolean {
    return this.#access?.allowsSubject(operation, subject) ?? true
  }
}
