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

/** The settings for a network driver. They are also all that a config-only network provides to other networks. */
export type NetworkSettings = Pick<NetworkSpec, 'EnableIPv6' | 'IPAM' | 'Options'>;

/** The addresses of a task or node in a network, in CIDR notation. There is one per address family. */
export interface NetworkAttachment {
  readonly Network: NetworkId;
  readonly Addresses: readonly string[];
}

export interface NetworkInternal extends InternalMeta {
  /**
   * The addresses of deleted objects that cannot be reused yet. For objects that have terminated but still exist (a
   * task, or a node's attachment), the cooldown is derived from the object itself.
   */
  readonly Cooldowns?: readonly AddressCooldown[];
  /** The reason why the network could not be allocated yet. Absent once it is allocated. */
  readonly PendingReason?: string;
}

export interface AddressCooldown {
  readonly Address: string;
  /** The store time at which the cooldown ends. */
  readonly Until: Instant;
}

/** A swarm-scoped network. It cannot assign addresses until the allocator has set `Allocated`. */
export interface Network extends Meta {
  readonly ID: NetworkId;
  readonly Spec: NetworkSpec;
  readonly Allocated?: {
    readonly IPAM: Static<typeof ipamSchema>;
    readonly Options?: Readonly<Record<string, string>>;
  };
  readonly Internal: NetworkInternal;
}

/** One of a node's two keys for encrypted networks. Key rotation alternates between the two slots. */
export interface TunnelKey {
  readonly Slot: 0 | 1;
  /** A WireGuard public key: 32 bytes in base64. */
  readonly PublicKey: string;
}

/** Matches 32 bytes in canonical base64, as WireGuard writes them. */
const PUBLIC_KEY = /^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/;

export function isTunnelPublicKey(text: string): boolean {
  return PUBLIC_KEY.test(text);
}
