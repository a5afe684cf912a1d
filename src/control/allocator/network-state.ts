import {
  chosenVxlanIds,
  FIRST_VXLAN_ID,
  LAST_VXLAN_ID,
  type Network,
  type NetworkId,
  overlaps,
  type Prefix,
  parsePrefix,
  type RestingVxlanIds,
} from '../../model/index.ts';
import { NumberSpace } from './number-space.ts';

interface Holding {
  readonly subnets: readonly Prefix[];
  readonly vxlanIds: readonly number[];
}

const nothing: Holding = { subnets: [], vxlanIds: [] };

/** Which network has which subnets and VXLAN ids. Kept network by network: reading one again replaces its entry. */
export class NetworkBooks {
  readonly #held = new Map<NetworkId, Holding>();
  #vxlanIds = new NumberSpace(FIRST_VXLAN_ID, LAST_VXLAN_ID);
  /** Of networks that were removed. */
  #resting: ReadonlySet<number> = new Set();

  clear(): void {
    this.#held.clear();
    this.#vxlanIds = new NumberSpace(FIRST_VXLAN_ID, LAST_VXLAN_ID);
    this.#resting = new Set();
  }

  read(network: Network | undefined, id: NetworkId, isFirstReading: boolean): void {
    const before = this.#held.get(id) ?? nothing;
    const holding = network?.Allocated === undefined ? nothing : holdingOf(network);
    this.#exchange(before.vxlanIds, holding.vxlanIds, isFirstReading);
    if (holding === nothing) this.#held.delete(id);
    else this.#held.set(id, holding);
  }

  /** VXLAN ids of removed networks that no other may have yet, all of them. */
  readResting(resting: readonly RestingVxlanIds[], isFirstReading: boolean): void {
    const before = this.#resting;
    this.#resting = new Set(resting.flatMap(({ Ids }) => Ids));
    this.#exchange(before, this.#resting, isFirstReading);
  }

  /** Notes what was decided for a network, so that no other gets it in the same act. Reading the network again settles it. */
  enter(network: Network): void {
    this.read(network, network.ID, false);
  }

  subnets(): Iterable<Prefix> {
    return [...this.#held.values()].flatMap(({ subnets }) => subnets);
  }

  /** The network that has a subnet overlapping this one. */
  ownerOf(subnet: Prefix): NetworkId | undefined {
    for (const [id, { subnets }] of this.#held) if (subnets.some((one) => overlaps(one, subnet))) return id;
    return undefined;
  }

  hasVxlanId(id: number): boolean {
    return this.#vxlanIds.has(id);
  }

  isVxlanIdResting(id: number): boolean {
    return this.#resting.has(id);
  }

  /** The next ids, not noted as taken until `enter`; `undefined` when fewer are left. */
  freeVxlanIds(count: number): readonly number[] | undefined {
    const ids: number[] = [];
    for (let left = count; left > 0; left--) {
      const id = this.#vxlanIds.take();
      if (id === undefined) break;
      ids.push(id);
    }
    for (const id of ids) this.#vxlanIds.release(id);
    return ids.length === count ? ids : undefined;
  }

  #exchange(before: Iterable<number>, after: Iterable<number>, isFirstReading: boolean): void {
    for (const id of after) {
      if (isFirstReading) this.#vxlanIds.restore(id);
      else this.#vxlanIds.claim(id);
    }
    for (const id of before) this.#vxlanIds.release(id);
  }
}

/** A bridge has its subnets on each node for itself, where no network of the cluster could have the same. */
function holdingOf({ Spec, Allocated }: Network): Holding {
  const { IPAM } = Spec.Driver === 'bridge' ? Spec : (Allocated ?? {});
  const subnets = (IPAM?.Config ?? []).flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
  return { subnets, vxlanIds: chosenVxlanIds(Allocated?.Options) };
}
