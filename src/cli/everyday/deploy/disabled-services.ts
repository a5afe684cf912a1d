/** A deployment keeps the services whose profiles are not enabled, as Compose does. */
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import type { Stack } from '../../../compose/index.ts';
import type { Service } from '../../../model/index.ts';
import { quoteCommand } from '../../../model/index.ts';

/** Returns the names of the services that exist on the cluster, and that only their profiles leave out of a deployment. */
export async function runningDisabledServices(
  daemon: DaemonAddress,
  { isPartial, unselected = [] }: Stack,
): Promise<string[]> {
  if (isPartial || unselected.length === 0) return [];
  const filters = JSON.stringify({ name: unselected });
  const live = await fetchApi<Service[]>(daemon, `/services?${new URLSearchParams({ filters })}`);
  return unselected.filter((name) => live.some(({ Spec }) => Spec.Name === name));
}

export function describeDisabledService(name: string): string {
  return `${name} stays as it is, because its profile is not enabled. To update it, add --profile. To remove it, run ${quoteCommand({ Kind: 'remove-service', Service: name })}.`;
}
