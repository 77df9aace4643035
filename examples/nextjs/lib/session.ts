// A stand-in for your application's login: each browser is a user.
import { createHash, randomUUID } from 'node:crypto'
import { cookies } from 'next/headers'

export async function findUser(): Promise<string | null> {
  const session = (await cookies()).get('session')
  return session === undefined ? null : userOf(session.value)
}

export async function signUp(): Promise<string> {
  const session = randomUUID()
  const store = await cookies()
  store.set('session', session, {
    httpOnly: true,
    sameSite: 'lax',
    secure: process.env.NODE_ENV === 'production',
  })
  return userOf(session)
}

/** Operators see the names of jobs, so a user's ID must not reveal the cookie. */
function userOf(session: string): string {
  return createHash('sha256').update(session).digest('base64url')
}
