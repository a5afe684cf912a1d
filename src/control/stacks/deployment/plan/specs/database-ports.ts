/**
 * Refuses to publish any port of a database or a cache without an address. The translation of a Compose file has refused the usual
 * ports already, but a variable, an option or a configuration file can choose any other.
 */
import { databaseOf, describePortRefusal, portsOnAllAddresses } from '../../../../../model/index.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';
import type { DeployRequest } from '../inputs.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import type { ImagePaths } from '../volumes/implicit-volumes.ts';

export function databasePortRefusals(
  proposed: ProposedRevision,
  { sent }: DeployRequest,
  images: ReadonlyMap<string, ImagePaths> | undefined,
): Finding[] {
  const requests = new Map(sent.Services?.map((service) => [nameOfSpec(service.Spec ?? {}), service]));
  const refusals = proposed.content.Services.flatMap(({ Spec }) => {
    const name = nameOfSpec(Spec);
    const product = images?.get(name)?.dataStore ?? databaseOf(Spec)?.name;
    // A preview or a clone publishes none of the ports in its file.
    if (product === undefined || portsOnAllAddresses(Spec).length === 0) return [];
    return (requests.get(name)?.PortsWithoutAddress ?? []).map((port) => {
      const message = describePortRefusal({ port, exposure: { kind: 'database', product } });
      return finding('refusal', 'setting', name, `${name}: ${message}`);
    });
  });
  return refusals;
}
