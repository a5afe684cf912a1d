import { spawn } from 'node:child_process';
import { once } from 'node:events';

/** The descriptor under which `flock` finds the file. */
const CHILD_FD = 3;

/** What `flock` ends with when another has the lock. */
const HELD_STATUS = 1;

/**
 * Locks an open file or directory until it is closed, however that comes; false when another has the lock, and rejects when nobody can say.
 * Node.js has no call for it. The lock belongs to the open file that a child inherits, and stays when the child has ended.
 */
export async function tryLock(fd: number): Promise<boolean> {
  const flock = spawn('flock', ['-x', '-n', String(CHILD_FD)], { stdio: ['ignore', 'ignore', 'pipe', fd] });
  let complaint = '';
  flock.stderr?.on('data', (text) => {
    complaint += String(text);
  });
  const [status] = await once(flock, 'close');
  if (status === 0) return true;
  if (status === HELD_STATUS && complaint === '') return false;
  throw new Error(complaint.trim() || `flock ended with ${status}`);
}
