// The connection to PostgreSQL, and the two functions with which a service writes to the outbox.
import pg from 'pg'

// Each transaction sets its own timeouts: PgBouncer refuses them as options of a connection, and shares sessions among its clients.
// Without the second one, a process that hangs in a transaction would keep its locks.
const BEGIN = `BEGIN;
  SET LOCAL statement_timeout = '10s';
  SET LOCAL idle_in_transaction_session_timeout = '15s'`

export function connect(): pg.Pool {
  const { DATABASE_URL } = process.env
  if (DATABASE_URL === undefined) throw new Error('Cannot start: set DATABASE_URL')
  const pool = new pg.Pool({
    connectionString: DATABASE_URL,
    connectionTimeoutMillis: 5000,
    // For a server that does not respond at all.
    query_timeout: 15_000,
  })
  // A connection that breaks emits an error, which would end the process. Its query fails too, and the pool replaces it.
  pool.on('error', () => undefined)
  pool.on('connect', (connection) => connection.on('error', () => undefined))
  return pool
}

/** If it throws, the transaction has either been rolled back, or committed without a response. */
export async function inTransaction<T>(
  pool: pg.Pool,
  work: (transaction: pg.PoolClient) => Promise<T>,
): Promise<T> {
  const connection = await pool.connect()
  try {
    await connection.query(BEGIN)
    const result = await work(connection)
    // After a failed statement whose error `work` has caught, COMMIT rolls back and reports no error.
    const { command } = await connection.query('COMMIT')
    if (command !== 'COMMIT') throw new Error('Cannot commit the transaction: one of its statements failed')
    connection.release()
    return result
  } catch (error) {
    connection.release(true) // Closing it rolls back, also when a query still hangs.
    throw error
  }
}

/** The event is published if, and only if, the transaction commits. */
export async function addEvent(transaction: pg.PoolClient, key: string, value: object): Promise<void> {
  // Transactions of one key take turns from here to their commit, so that its positions are in the order of the commits.
  await transaction.query('SELECT pg_advisory_xact_lock(hashtextextended($1, 0))', [key])
  await transaction.query('INSERT INTO outbox (key, value) VALUES ($1, $2)', [key, JSON.stringify(value)])
}
