import type { Static } from 'typebox';
import type { Instant } from '../../base/index.ts';
import type { NetworkId } from '../ids.ts';
import { bool, list, map, pointer, string, struct } from '../json/schema.ts';
import type { InternalMeta, Meta } from '../meta.ts';

const ipamSchema = struct('network.IPAM', {
  Driver: string(),
  Options: map(string()),
  Config: list(
    struct('network.IPAMConfig', {
      Subnet: string(),
      IPRange: string(),
      Gateway: string(),
      AuxiliaryAddresses: map(string()),
    }),
  ),
});

export const networkCreateSchema = struct('types.NetworkCreateRequest', {
  Name: string(),
  CheckDuplicate: bool(),
  Driver: string(),
  Scope: string(),
  EnableIPv4: pointer(bool()),
  EnableIPv6: bool(),
  IPAM: ipamSchema,
  Internal: bool(),
  Attachable: bool(),
  Ingress: bool(),
  ConfigOnly: bool(),
  ConfigFrom: struct('network.ConfigReference', { Network: string() }),
  Options: map(string()),
  Labels: map(string()),
});
export type NetworkSpec = Static<typeof networkCreateSchema>;

/** What a driver is told of a network; also all that a network of settings alone has, from which others take them. */
export type NetworkSettings = Pick<NetworkSpec, 'EnableIPv6' | 'IPAM' | 'Options'>;

/** Addresses that a task or node has in a network, each with the prefix length of its subnet; one a family. */
export interface NetworkAttachment {
  readonly Network: NetworkId;
  readonly Addresses: readonly string[];
}

export interface NetworkInternal extends InternalMeta {
  /**
   * Addresses of objects that were deleted, and until when nobody else gets them. What ended but is still there (a task, a node's
   * attachment) says that by itself.
   */
  readonly Resting?: readonly RestingAddress[];
  /** Why it could not be allocated yet; absent once it is. */
  readonly Waiting?: string;
}

export interface RestingAddress {
  readonly Address: string;
  /** Store time. */
  readonly Until: Instant;
}

/** A swarm-scoped network. Allocation fills `Allocated`; until then the network has no addresses to give. */
export interface Network extends Meta {
  readonly ID: NetworkId;
  readonly Spec: NetworkSpec;
  readonly Allocated?: {
    readonly IPAM: Static<typeof ipamSchema>;
    readonly Options?: Readonly<Record<string, string>>;
  };
  readonly Internal: NetworkInternal;
}

/** One of the two keys by which the nodes of encrypted networks know each other; they take turns. */
export interface TunnelKey {
  readonly Slot: 0 | 1;
  /** Of WireGuard: 32 bytes in base64. */
  readonly PublicKey: string;
}

/** 32 bytes in base64, written in the one way in which WireGuard writes them. */
const PUBLIC_KEY = /^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/;

export function isTunnelPublicKey(text: string): boolean {
  return PUBLIC_KEY.test(text);
}
