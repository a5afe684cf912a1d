import { createHash } from 'node:crypto';

/** Returns the prefix for a daemon's cgroups, namespaces and other host resources. It is unique per state directory. */
export function ownerName(stateDirectory: string): string {
  if (stateDirectory === '/var/lib/ruche') return 'ruche';
  return `ruche-${createHash('sha256').update(stateDirectory).digest('hex').slice(0, 12)}`;
}
