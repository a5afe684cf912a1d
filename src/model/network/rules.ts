import type { Instant } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import type { NetworkId } from '../ids.ts';
import type { ServiceSpec } from '../service/service-spec.ts';
import type { NetworkSpec } from './network.ts';

/** The option by which a user chooses the VXLAN ids of a network, and by which it shows them: comma-separated. */
export const VXLAN_OPTION = 'com.docker.network.driver.overlay.vxlanid_list';

/** Of the ids given by the cluster itself; users may also choose lower ones. As Swarm's. */
export const FIRST_VXLAN_ID = 4096;
export const LAST_VXLAN_ID = 2 ** 24 - 1;

/**
 * How long an address rests, ms of store time, between the end of what had it and its next owner. By then every node that is up was
 * told that it is gone (an increment takes well below a second), and one that was not heard of for three heartbeats counts as down:
 * nobody sends what is meant for the old owner to the new one.
 */
export const ADDRESS_REST_MS = 5_000;

/** When an address may be given again whose owner ended at this store time. */
export function restsUntil(endedAt: Instant): Instant {
  return endedAt + ADDRESS_REST_MS;
}

/** Networks that are a mode of the container: every node has them, no manager gives addresses in them. */
export const predefinedNetworks = ['host', 'bridge'] as const;

/** The option by which users choose how large packets are. */
export const MTU_OPTION = 'com.docker.network.driver.mtu';

/** Bytes: what each family needs of a link, and what is left of the largest packet within VXLAN and a tunnel. */
export const MTUS = { least4: 68, least6: 1_280, most: 65_000 } as const;

/** Of `bridge` on the embedded engine, in the form that Docker gives to networks of one machine. */
export const LOCAL_BRIDGE_ID = 'e2b63536c35279becc621041b4cc82aae5c67747c2acfe3a9c134e787d53054b' as NetworkId;

export function isPredefinedNetwork(target: string): boolean {
  return predefinedNetworks.some((name) => name === target);
}

/** Whether a network's addresses are given by the cluster; else by the driver of each node. */
export function isClusterWide(spec: NetworkSpec): boolean {
  return (spec.Driver ?? 'overlay') === 'overlay';
}

/** Whether its packets may leave a node only where nobody can read them: the option is there, whatever it says. */
export function isEncrypted({ Options }: NetworkSpec): boolean {
  return Options !== undefined && Object.hasOwn(Options, 'encrypted');
}

/** Whether a service publishes a port on every node, and so has a part in the ingress network. */
export function usesIngress(spec: Pick<ServiceSpec, 'EndpointSpec'>): boolean {
  return (spec.EndpointSpec?.Ports ?? []).some(({ PublishMode }) => PublishMode !== 'host');
}

/** The VXLAN ids that a network's options ask for; none when the cluster is to choose. */
export function chosenVxlanIds(options: Readonly<Record<string, string>> | undefined): readonly number[] {
  const text = options?.[VXLAN_OPTION] ?? '';
  if (text === '') return [];
  return text.split(',').map((part) => {
    const id = /^\s*\d{1,8}\s*$/.test(part) ? Number(part) : 0;
    if (id < 1 || id > LAST_VXLAN_ID) throw modelError('vxlan-id-invalid', { value: part.trim(), last: LAST_VXLAN_ID });
    return id;
  });
}
