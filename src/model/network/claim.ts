import { overlaps, parsePrefix } from '../address/address.ts';
import type { Network } from '../spec/network.ts';
import { VXLAN_OPTION } from './rules.ts';

/** What a new network requests that no other network may have. */
export interface NetworkClaim {
  /** The chosen subnets, in CIDR notation. */
  readonly subnets: readonly string[];
  readonly vxlanIds: readonly number[];
  readonly isIngress: boolean;
}

export type NetworkConflict =
  | { readonly kind: 'ingress' }
  | { readonly kind: 'vxlan-id'; readonly id: number }
  | { readonly kind: 'subnet'; readonly claimed: string; readonly taken: string };

/**
 * Returns the first part of a claim that a network already has or is waiting for. The store calls this while it applies
 * an entry, so it must never throw, and its result must be the same in all versions that share a feature level.
 */
export function findNetworkConflict(claim: NetworkClaim, { Spec, Allocated }: Network): NetworkConflict | undefined {
  if (claim.isIngress && Spec.Ingress === true) return { kind: 'ingress' };
  // The allocation of a bridge network is empty, because each node manages its addresses.
  const { IPAM, Options } = Allocated === undefined || Spec.Driver === 'bridge' ? Spec : Allocated;
  const takenIds = Options?.[VXLAN_OPTION]?.split(',').map(Number) ?? [];
  const id = takenIds.find((taken) => claim.vxlanIds.includes(taken));
  if (id !== undefined) return { kind: 'vxlan-id', id };
  for (const { Subnet: taken = '' } of IPAM?.Config ?? []) {
    const claimed = claim.subnets.find((subnet) => subnetsOverlap(subnet, taken));
    if (claimed !== undefined) return { kind: 'subnet', claimed, taken };
  }
  return undefined;
}

function subnetsOverlap(a: string, b: string): boolean {
  const [first, second] = [parsePrefix(a), parsePrefix(b)];
  return first !== undefined && second !== undefined && overlaps(first, second);
}
