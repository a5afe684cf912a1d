import type { Instant } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import type { NetworkId } from '../ids.ts';
import { hasHttpRoutes } from '../ingress/routes.ts';
import type { Labels } from '../labels/lookup.ts';
import type { NetworkSpec } from '../spec/network.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';

/** The driver option that sets and shows a network's VXLAN IDs, as a comma-separated list. */
export const VXLAN_OPTION = 'com.docker.network.driver.overlay.vxlanid_list';

/** The start of the range of automatically allocated VXLAN IDs, as in Swarm. Users may also choose lower IDs. */
export const FIRST_VXLAN_ID = 4096;
export const LAST_VXLAN_ID = 2 ** 24 - 1;

/**
 * The cooldown before a released address is reused, in milliseconds of store time. Within this time, every healthy node
 * learns of the release (an update takes well under a second), and a node that misses three heartbeats is marked down.
 * No node therefore sends the old owner's traffic to the new owner.
 */
export const ADDRESS_COOLDOWN_MS = 5_000;

/** Returns the store time at which an address can be reused, given when its owner terminated. */
export function cooldownEnd(endedAt: Instant): Instant {
  return endedAt + ADDRESS_COOLDOWN_MS;
}

/** Networks that are really container network modes. Every node has them, and they need no address allocation. */
export const predefinedNetworks = ['host', 'bridge'] as const;

/** The driver option that sets a network's MTU. */
export const MTU_OPTION = 'com.docker.network.driver.mtu';

/** MTU limits in bytes. The maximum leaves room for VXLAN and tunnel headers. */
export const MTU_LIMITS = { minIpv4: 68, minIpv6: 1_280, max: 65_000 } as const;

/** The ID of the embedded engine's `bridge` network, in the format that Docker uses for local networks. */
export const LOCAL_BRIDGE_ID = 'e2b63536c35279becc621041b4cc82aae5c67747c2acfe3a9c134e787d53054b' as NetworkId;

export function isPredefinedNetwork(target: string): boolean {
  return predefinedNetworks.some((name) => name === target);
}

/** Whether managers allocate the network's addresses. Otherwise the driver on each node does. */
export function isClusterWide(spec: NetworkSpec): boolean {
  return (spec.Driver ?? 'overlay') === 'overlay';
}

/** Whether a network asks for encryption itself. The `encrypted` option does so regardless of its value. */
export function hasEncryptedOption({ Options }: NetworkSpec): boolean {
  return Options !== undefined && Object.hasOwn(Options, 'encrypted');
}

/** Whether a service publishes a port in ingress mode, which gives it a VIP on the ingress network. */
export function usesIngress(spec: Pick<ServiceSpec, 'EndpointSpec'>): boolean {
  return (spec.EndpointSpec?.Ports ?? []).some(({ PublishMode }) => PublishMode !== 'host');
}

/** Whether tasks join the ingress network, because they publish a port in ingress mode or have an HTTP route. */
export function joinsIngress(spec: Pick<ServiceSpec, 'EndpointSpec'>, serviceLabels: Labels | undefined): boolean {
  return usesIngress(spec) || hasHttpRoutes(serviceLabels);
}

/** Returns the VXLAN IDs that a network's options request, or an empty list for automatic allocation. */
export function requestedVxlanIds(options: Readonly<Record<string, string>> | undefined): readonly number[] {
  const text = options?.[VXLAN_OPTION] ?? '';
  if (text === '') return [];
  return text.split(',').map((part) => {
    const id = /^\s*\d{1,8}\s*$/.test(part) ? Number(part) : 0;
    if (id < 1 || id > LAST_VXLAN_ID) throw modelError('vxlan-id-invalid', { value: part.trim(), last: LAST_VXLAN_ID });
    return id;
  });
}
