import { type Node, USUAL_DATA_PATH_MTU } from '../../model/index.ts';

/** How many nodes have data paths that carry packets of each size: there are few sizes, however many nodes. */
export class DataPaths {
  readonly #nodes = new Map<number, number>();

  /** Bytes that a packet between any two nodes may have. */
  get smallestMtu(): number {
    return this.#nodes.size === 0 ? USUAL_DATA_PATH_MTU : Math.min(...this.#nodes.keys());
  }

  /** Called for every write of a node, with what it was and is; `undefined` where there was, or is, none. */
  replace(before: Node | undefined, after: Node | undefined): void {
    const [old, now] = [before && mtuOf(before), after && mtuOf(after)];
    if (old === now) return;
    if (old !== undefined) this.#add(old, -1);
    if (now !== undefined) this.#add(now, 1);
  }

  #add(mtu: number, change: 1 | -1): void {
    const nodes = (this.#nodes.get(mtu) ?? 0) + change;
    if (nodes === 0) this.#nodes.delete(mtu);
    else this.#nodes.set(mtu, nodes);
  }
}

function mtuOf({ Description }: Node): number {
  return Description?.Internal?.DataPath?.MTU ?? USUAL_DATA_PATH_MTU;
}
