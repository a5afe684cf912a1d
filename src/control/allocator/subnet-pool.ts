import { assert } from '../../base/index.ts';
import { formatAddress, formatIpv4, formatPrefix, type Prefix, parseAddress, sizeOf } from '../../model/index.ts';
import { NumberSpace } from './number-space.ts';

/**
 * Addresses of one subnet that are given at most: a 10.0.0.0/8 whole. Of an IPv6 subnet these are the first ones; no network has as
 * many tasks.
 */
const MAX_OFFSETS = 2 ** 24;

/** Addresses of a subnet that can be given, and of all how many can't be now. */
export interface SubnetUsage {
  /** Taken and resting ones, and those that are nobody's: the network's own, its gateway. */
  readonly inUse: number;
  readonly free: number;
}

export interface SubnetPlan {
  /** As the user wrote it, with bits of a host that it may name. */
  readonly name?: string;
  readonly subnet: Prefix;
  /** The part of the subnet that addresses are given from; the whole of it where absent. */
  readonly range?: Prefix | undefined;
  /** Addresses that are nobody's to be given: the gateway and those that the user keeps for other things. */
  readonly reserved: readonly string[];
}

/** The addresses of one subnet and which of them are taken, by their distance from the first that can be given. */
export class SubnetPool {
  readonly subnet: Prefix;
  readonly name: string;
  readonly #base: bigint;
  /** `#base` of an IPv4 subnet as a number: bench `control`. */
  readonly #base4: number;
  readonly #last: number;
  readonly #space: NumberSpace;
  readonly #suffix: string;

  constructor({ name, subnet, range, reserved }: SubnetPlan) {
    this.name = name ?? formatPrefix(subnet);
    this.subnet = subnet;
    const span = range ?? subnet;
    this.#base = span.base;
    this.#base4 = subnet.family === 4 ? Number(span.base) : 0;
    const size = sizeOf(span);
    this.#last = Number(size < MAX_OFFSETS ? size : BigInt(MAX_OFFSETS)) - 1;
    this.#space = new NumberSpace(0, this.#last);
    this.#suffix = `/${subnet.length}`;
    this.#keep(subnet.base);
    if (subnet.family === 4) this.#keep(subnet.base + sizeOf(subnet) - 1n);
    for (const text of reserved) {
      const address = parseAddress(text);
      if (address !== undefined) this.#keep(address.value);
    }
  }

  get usage(): SubnetUsage {
    return { inUse: this.#space.size, free: this.#last + 1 - this.#space.size };
  }

  /** The first address that a gateway can have: not that of the network itself. */
  static gatewayOf({ subnet, range }: Pick<SubnetPlan, 'subnet' | 'range'>): string {
    const value = range === undefined || range.base === subnet.base ? subnet.base + 1n : range.base;
    return formatAddress({ family: subnet.family, value });
  }

  /** Gives an address, as `10.0.1.2/24`; the one that was given or given back longest ago. `undefined` when all are taken. */
  take(): string | undefined {
    const offset = this.#space.take();
    return offset === undefined ? undefined : this.#textOf(offset);
  }

  /** Gives this address, with its prefix length; `undefined` when somebody has it, or it is none that can be given. */
  takeThis(address: string): string | undefined {
    const offset = this.#offsetOf(address);
    if (offset === undefined || this.#space.has(offset)) return undefined;
    this.#space.claim(offset);
    return this.#textOf(offset);
  }

  hasRoom(): boolean {
    return this.#space.peek() !== undefined;
  }

  /** Notes the owner's address. False when it is not of this subnet. */
  claim(address: string, isFirstReading: boolean): boolean {
    const offset = this.#offsetOf(address);
    if (offset === undefined) return false;
    if (isFirstReading) this.#space.restore(offset);
    else this.#space.claim(offset);
    return true;
  }

  /** False when it is not of this subnet. */
  release(address: string): boolean {
    const offset = this.#offsetOf(address);
    if (offset === undefined) return false;
    this.#space.release(offset);
    return true;
  }

  #keep(value: bigint): void {
    const offset = value - this.#base;
    if (offset >= 0n && offset <= BigInt(this.#last) && !this.#space.has(Number(offset)))
      this.#space.claim(Number(offset));
  }

  #textOf(offset: number): string {
    const { family } = this.subnet;
    if (family === 4) return formatIpv4(this.#base4 + offset) + this.#suffix;
    return formatAddress({ family, value: this.#base + BigInt(offset) }) + this.#suffix;
  }

  #offsetOf(address: string): number | undefined {
    const isOfFour = !address.includes(':');
    if (isOfFour !== (this.subnet.family === 4)) return undefined;
    const mark = address.indexOf('/');
    const text = mark < 0 ? address : address.slice(0, mark);
    const offset = isOfFour ? ipv4Value(text) - this.#base4 : this.#offsetOf6(text);
    return offset >= 0 && offset <= this.#last ? offset : undefined;
  }

  #offsetOf6(text: string): number {
    const value = parseAddress(text)?.value ?? this.#base - 1n;
    const offset = value - this.#base;
    return offset < 0n || offset > BigInt(this.#last) ? -1 : Number(offset);
  }
}

/** Of an address that was written by `formatIpv4`. Hot path: bench `control`. */
function ipv4Value(text: string): number {
  let value = 0;
  let part = 0;
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 48;
    if (digit === -2) {
      value = value * 256 + part;
      part = 0;
    } else {
      assert(digit >= 0 && digit <= 9, 'an address was written by the allocator', { text });
      part = part * 10 + digit;
    }
  }
  return value * 256 + part;
}
