import {
  FIRST_VXLAN_ID,
  LAST_VXLAN_ID,
  type Network,
  type NetworkId,
  overlaps,
  type Prefix,
  parsePrefix,
  requestedVxlanIds,
  type VxlanIdCooldown,
} from '../../../model/index.ts';
import { NumberSpace } from './number-space.ts';

interface NetworkResources {
  readonly subnets: readonly Prefix[];
  readonly vxlanIds: readonly number[];
}

const noResources: NetworkResources = { subnets: [], vxlanIds: [] };

/** Tracks the subnets and VXLAN IDs of each network. Syncing a network replaces its entry. */
export class NetworkState {
  readonly #byNetwork = new Map<NetworkId, NetworkResources>();
  #vxlanIds = new NumberSpace(FIRST_VXLAN_ID, LAST_VXLAN_ID);
  /** VXLAN IDs of removed networks that are in cooldown. */
  #vxlanIdsInCooldown: ReadonlySet<number> = new Set();

  clear(): void {
    this.#byNetwork.clear();
    this.#vxlanIds = new NumberSpace(FIRST_VXLAN_ID, LAST_VXLAN_ID);
    this.#vxlanIdsInCooldown = new Set();
  }

  sync(network: Network | undefined, id: NetworkId, isInitialLoad: boolean): void {
    const before = this.#byNetwork.get(id) ?? noResources;
    const resources = network?.Allocated === undefined ? noResources : networkResources(network);
    this.#replaceVxlanIds(before.vxlanIds, resources.vxlanIds, isInitialLoad);
    if (resources === noResources) this.#byNetwork.delete(id);
    else this.#byNetwork.set(id, resources);
  }

  /** Replaces the full set of VXLAN IDs that are in cooldown. */
  syncCooldowns(cooldowns: readonly VxlanIdCooldown[], isInitialLoad: boolean): void {
    const before = this.#vxlanIdsInCooldown;
    this.#vxlanIdsInCooldown = new Set(cooldowns.flatMap(({ Ids }) => Ids));
    this.#replaceVxlanIds(before, this.#vxlanIdsInCooldown, isInitialLoad);
  }

  /**
   * Records a proposed allocation, so that no other network gets it in the same pass. The next sync of the network
   * confirms or reverts it.
   */
  reserve(network: Network): void {
    this.sync(network, network.ID, false);
  }

  subnets(): Iterable<Prefix> {
    return [...this.#byNetwork.values()].flatMap(({ subnets }) => subnets);
  }

  /** Returns the network that has a subnet overlapping `subnet`. */
  ownerOf(subnet: Prefix): NetworkId | undefined {
    for (const [id, { subnets }] of this.#byNetwork)
      if (subnets.some((existing) => overlaps(existing, subnet))) return id;
    return undefined;
  }

  hasVxlanId(id: number): boolean {
    return this.#vxlanIds.has(id);
  }

  isVxlanIdInCooldown(id: number): boolean {
    return this.#vxlanIdsInCooldown.has(id);
  }

  /** Returns the next `count` free IDs, or `undefined` if there are too few. Only `reserve` claims them. */
  freeVxlanIds(count: number): readonly number[] | undefined {
    const ids: number[] = [];
    for (let remaining = count; remaining > 0; remaining--) {
      const id = this.#vxlanIds.allocate();
      if (id === undefined) break;
      ids.push(id);
    }
    for (const id of ids) this.#vxlanIds.release(id);
    return ids.length === count ? ids : undefined;
  }

  #replaceVxlanIds(before: Iterable<number>, after: Iterable<number>, isInitialLoad: boolean): void {
    for (const id of after) {
      if (isInitialLoad) this.#vxlanIds.restore(id);
      else this.#vxlanIds.claim(id);
    }
    for (const id of before) this.#vxlanIds.release(id);
  }
}

/** Bridge subnets count although they are node-local, because a cluster network could not use them on those nodes. */
function networkResources({ Spec, Allocated }: Network): NetworkResources {
  const { IPAM } = Spec.Driver === 'bridge' ? Spec : (Allocated ?? {});
  const subnets = (IPAM?.Config ?? []).flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
  return { subnets, vxlanIds: requestedVxlanIds(Allocated?.Options) };
}
