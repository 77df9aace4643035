/** Waits for the end of a POSIX process group. Only a parent is notified when a process exits, so the group is polled. */
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

const POLL_MS = 25

/** @param onWait - Called before each pause, with the time waited so far. */
export async function untilGroupEnds(groupId: number, onWait: (waitedMs: number) => void): Promise<void> {
  let memberId: string | null = null
  for (let waitedMs = 0; exists(groupId); waitedMs += POLL_MS) {
    // On Linux, ignore zombies. A zombie stays in its group until it is reaped, which never happens in a container without an
    // init process.
    if (process.platform === 'linux' && (memberId === null || stateOf(memberId, groupId) !== 'running')) {
      const members = listMembers(groupId)
      memberId = members.find(({ state }) => state === 'running')?.id ?? null
      // List the members a second time, because one may have started a child and exited during the first listing.
      if (
        memberId === null &&
        members.length > 0 &&
        listMembers(groupId).every(({ id }) => members.some((one) => one.id === id))
      )
        return
    }
    onWait(waitedMs)
    await sleep(POLL_MS)
  }
}

function exists(groupId: number): boolean {
  try {
    return process.kill(-groupId, 0)
  } catch (error) {
    // EPERM means that the group exists but belongs to another user, as after sudo.
    return (error as NodeJS.ErrnoException).code !== 'ESRCH'
  }
}

function listMembers(groupId: number): { readonly id: string; readonly state: 'running' | 'zombie' }[] {
  let ids: string[]
  try {
    ids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  } catch {
    return [] // Without /proc the members cannot be listed, and the caller only checks whether the process group exists.
  }
  return ids.flatMap((id) => {
    const state = stateOf(id, groupId)
    return state === null ? [] : { id, state }
  })
}

/** Null if the process is gone or in another group. */
function stateOf(id: string, groupId: number): 'running' | 'zombie' | null {
  let stat: string
  try {
    stat = readFileSync(`/proc/${id}/stat`, 'latin1')
  } catch {
    return null
  }
  // Split the fields of /proc/PID/stat that follow the command name (proc(5)). The first three are the state, the parent ID and
  // the process group ID, and the 18th is the number of threads.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  if (Number(fields[2]) !== groupId) return null
  return fields[0] === 'Z' && Number(fields[17]) <= 1 ? 'zombie' : 'running'
}
