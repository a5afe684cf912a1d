import { readFileSync, statSync } from 'node:fs';
import { errorCode } from '../os/index.ts';

const DEFAULT_GROUP = 'ruche';

/** Returns the name of the group that may use a socket, for an error message. If it is unknown, this is the default group. */
export function groupOfSocket(path: string): string {
  try {
    const { gid } = statSync(path);
    const groups = readFileSync('/etc/group', 'utf8')
      .split('\n')
      .map((line) => line.split(':'));
    // A daemon whose group does not exist leaves the socket to root's, which nobody should join.
    return groups.find(([, , id]) => gid !== 0 && id === String(gid))?.[0] ?? DEFAULT_GROUP;
  } catch (error) {
    if (errorCode(error) === undefined) throw error;
    return DEFAULT_GROUP;
  }
}
