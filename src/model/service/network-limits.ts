/**
 * Two limits on the network of a service. Version 0.7 has introduced them, and they must not take away what a cluster already uses.
 *
 * - A cloud's metadata service gives out the credentials of the node, so tasks cannot reach it.
 * - The IPv6 clients of a published port are relayed, so a task sees a private address for them, which is also that of the HTTP
 *   proxy. A mail server would take them for trusted neighbors, so they are not served.
 */
import { STACK_LABEL } from '../access/grant.ts';
import { parentStackOf } from '../access/preview-name.ts';
import type { Cluster, InheritedAccess } from '../cluster/cluster.ts';
import { hasFeatureLevel, LEVEL_0_7 } from '../cluster/feature-level.ts';
import { publishAddressesOf } from '../labels/container.ts';
import { labelValue } from '../labels/lookup.ts';
import type { PortConfig, ServiceSpec } from '../spec/service-spec.ts';

export const METADATA_LABEL = 'ruche.network.metadata';
export const IPV6_LABEL = 'ruche.ports.ipv6';

/**
 * The address that most clouds use, and those of Amazon ECS, Scaleway, Alibaba Cloud, Azure and Oracle Cloud. The IPv6 addresses are
 * those of AWS, Google Cloud and Scaleway.
 */
export const METADATA_ADDRESSES: readonly string[] = [
  '169.254.169.254',
  '169.254.170.2',
  '169.254.42.42',
  '100.100.100.200',
  '168.63.129.16',
  '192.0.0.192',
  'fd00:ec2::254',
  'fd20:ce::254',
  'fd00:42::42',
];

interface ClusterView {
  cluster(): Cluster | undefined;
}

const nameSets = new WeakMap<readonly string[], ReadonlySet<string>>();

function isInherited(view: ClusterView, list: keyof InheritedAccess, name: string): boolean {
  const names = view.cluster()?.Internal.InheritedAccess?.[list];
  if (names === undefined) return false;
  const set = nameSets.get(names) ?? new Set(names);
  nameSets.set(names, set);
  return set.has(name);
}

/** Reports whether the tasks of a service must not reach a cloud's metadata service. */
export function blocksMetadata(view: ClusterView, spec: Pick<ServiceSpec, 'Labels'>): boolean {
  // A state of version 0.6 has no `InheritedAccess` until its leader has raised the level.
  if (!hasFeatureLevel(view, LEVEL_0_7)) return false;
  const stack = spec.Labels?.[STACK_LABEL] ?? '';
  if (parentStackOf(stack) !== undefined) return true;
  return !(labelValue(spec, METADATA_LABEL) ?? isInherited(view, 'MetadataStacks', stack));
}

/** Reports whether the published ports of a service refuse IPv6 clients. */
export function blocksIpv6Clients(view: ClusterView, spec: Pick<ServiceSpec, 'Name' | 'Labels'>): boolean {
  if (!hasFeatureLevel(view, LEVEL_0_7)) return false;
  return !(labelValue(spec, IPV6_LABEL) ?? isInherited(view, 'Ipv6Services', spec.Name ?? ''));
}

/** Returns the ports that IPv6 clients can reach unless they are blocked. A port on one address is on an IPv4 address. */
export function portsOnAllAddresses(spec: ServiceSpec): PortConfig[] {
  const addressesOf = publishAddressesOf(spec.TaskTemplate?.ContainerSpec);
  return (spec.EndpointSpec?.Ports ?? []).filter((port) => addressesOf(port).length === 0);
}

/** Returns a clause about the IPv6 clients of a service that serves them, and the two labels of which its file needs one. */
export function describeIpv6Choice(): { readonly reason: string; readonly line: string } {
  return {
    reason: 'its published ports serve IPv6 clients, whom it sees under a private address that it may trust',
    line: `the label ${IPV6_LABEL}: "true" (or "false" to serve only IPv4 clients)`,
  };
}
