/** Describes the hostnames of all tasks that a service can have, so that DNS can keep them for its stack. */
import { RucheError } from '../../base/index.ts';
import type { ServiceSpec } from './service-spec.ts';
import { expandContainer } from './template-check.ts';

/** The kernel's limit on the length of a hostname. */
export const MAX_HOSTNAME_LENGTH = 64;

/** No valid hostname has these characters. */
const SLOT = '#';
const UNKNOWN = '*';

/** Returns a service's hostname with `#` for the slot, or `undefined` if it has none, or if it depends on a task's ID or node. */
export function hostnamePatternOf(
  ID: string,
  { Name = '', Labels = {}, TaskTemplate }: ServiceSpec,
): string | undefined {
  const Hostname = TaskTemplate?.ContainerSpec?.Hostname;
  if (!Hostname) return undefined;
  const context = {
    Service: { ID, Name, Labels },
    Node: { ID: UNKNOWN, Hostname: UNKNOWN, Platform: { Architecture: UNKNOWN, OS: UNKNOWN } },
    Task: { ID: UNKNOWN, Name: UNKNOWN, Slot: SLOT },
  };
  try {
    const pattern = expandContainer({ Hostname }, context).Hostname;
    return !pattern || pattern.includes(UNKNOWN) || pattern.length > MAX_HOSTNAME_LENGTH ? undefined : pattern;
  } catch (error) {
    // The agent reports the same error on the task.
    if (error instanceof RucheError) return undefined;
    throw error;
  }
}

/** Reports whether some slot gives a pattern this hostname, which must be in lowercase. */
export function matchesHostname(pattern: string, hostname: string): boolean {
  const parts = pattern.toLowerCase().split(SLOT);
  if (parts.length === 1) return parts[0] === hostname;
  const start = pattern.indexOf(SLOT);
  const digits = (hostname.length - parts.join('').length) / (parts.length - 1);
  const slot = hostname.slice(start, start + digits);
  return /^\d+$/.test(slot) && parts.join(slot) === hostname;
}
