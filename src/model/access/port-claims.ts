/**
 * An operator can publish a port without a privilege. Managers do not know the programs of a node, so they mark the service, and
 * each node keeps it off the ports that its own programs use.
 */
import type { PortConfig, ServiceSpec } from '../spec/service-spec.ts';
import { STACK_LABEL } from './grant.ts';
import type { Permissions } from './permissions.ts';

const LABEL = 'ruche.ports.yield';

/** Reports whether a service with these labels must leave a port to a program of the node, even while that program restarts. */
export function yieldsPorts(labels: ServiceSpec['Labels']): boolean {
  return labels?.[LABEL] !== undefined;
}

/**
 * Sets the label `ruche.ports.yield` if an operator adds a port without its privilege. The label then stays for as long as the
 * operator lacks the privilege for any port. The spec of an administrator is never changed.
 *
 * @param permissions They are `undefined` for a caller with full access.
 * @param current The stored spec that `spec` replaces.
 */
export function markPortClaims(
  spec: ServiceSpec,
  permissions: Permissions | undefined,
  current?: ServiceSpec,
): ServiceSpec {
  if (permissions === undefined || permissions.isAdmin) return spec;
  const stack = spec.Labels?.[STACK_LABEL];
  const ungranted = (spec.EndpointSpec?.Ports ?? []).filter(
    ({ PublishedPort }) => !PublishedPort || !permissions.allowsIn(stack, `port:${PublishedPort}`),
  );
  if (ungranted.length === 0) return spec;
  const existing = new Set(current?.EndpointSpec?.Ports?.map(claimKey));
  const mustYield = yieldsPorts(current?.Labels) || ungranted.some((port) => !existing.has(claimKey(port)));
  return mustYield ? { ...spec, Labels: { ...spec.Labels, [LABEL]: 'true' } } : spec;
}

/** The mode is part of a claim, because a change of it can bring the port to other nodes. */
function claimKey({ Protocol = 'tcp', PublishedPort, TargetPort, PublishMode = 'ingress' }: PortConfig): string {
  return `${PublishMode} ${Protocol} ${PublishedPort || `automatic ${TargetPort}`}`;
}
