import { assert } from '../../../base/index.ts';
import {
  formatAddress,
  formatIpv4,
  formatPrefix,
  type Prefix,
  parseAddress,
  prefixSize,
} from '../../../model/index.ts';
import { NumberSpace } from './number-space.ts';

/** Maximum number of addresses managed per subnet, a full /8. No network has enough tasks to need more in IPv6. */
const MAX_OFFSETS = 2 ** 24;

/** Address counts of a subnet. */
export interface SubnetUsage {
  /** Includes addresses in cooldown and reserved ones, such as the network address and the gateway. */
  readonly inUse: number;
  readonly free: number;
}

export interface SubnetPoolOptions {
  /** The subnet as the user wrote it, which may include host bits. */
  readonly name?: string;
  readonly subnet: Prefix;
  /** The part of the subnet to allocate from. Defaults to the entire subnet. */
  readonly range?: Prefix | undefined;
  /** Addresses that are never allocated: the gateway and the auxiliary addresses. */
  readonly reserved: readonly string[];
}

/** Allocates the addresses of one subnet. Addresses are tracked as offsets from the start of the range. */
export class SubnetPool {
  readonly subnet: Prefix;
  readonly name: string;
  readonly #base: bigint;
  /** `#base` as a number, which is faster for IPv4 (see the `control` benchmark). */
  readonly #base4: number;
  readonly #last: number;
  readonly #space: NumberSpace;
  readonly #suffix: string;

  constructor({ name, subnet, range, reserved }: SubnetPoolOptions) {
    this.name = name ?? formatPrefix(subnet);
    this.subnet = subnet;
    const span = range ?? subnet;
    this.#base = span.base;
    this.#base4 = subnet.family === 4 ? Number(span.base) : 0;
    const size = prefixSize(span);
    this.#last = Number(size < MAX_OFFSETS ? size : BigInt(MAX_OFFSETS)) - 1;
    this.#space = new NumberSpace(0, this.#last);
    this.#suffix = `/${subnet.length}`;
    this.#reserve(subnet.base);
    if (subnet.family === 4) this.#reserve(subnet.base + prefixSize(subnet) - 1n);
    for (const text of reserved) {
      const address = parseAddress(text);
      if (address !== undefined) this.#reserve(address.value);
    }
  }

  get usage(): SubnetUsage {
    return { inUse: this.#space.size, free: this.#last + 1 - this.#space.size };
  }

  /** Returns the default gateway: the first address of the range that is not the network address. */
  static defaultGateway({ subnet, range }: Pick<SubnetPoolOptions, 'subnet' | 'range'>): string {
    const value = range === undefined || range.base === subnet.base ? subnet.base + 1n : range.base;
    return formatAddress({ family: subnet.family, value });
  }

  /** Allocates the next free address in round-robin order, such as `10.0.1.2/24`, or `undefined` if none is left. */
  allocate(): string | undefined {
    const offset = this.#space.allocate();
    return offset === undefined ? undefined : this.#format(offset);
  }

  /** Allocates an address and returns it in CIDR notation, or `undefined` if it is in use or outside the range. */
  allocateSpecific(address: string): string | undefined {
    const offset = this.#offsetOf(address);
    if (offset === undefined || this.#space.has(offset)) return undefined;
    this.#space.claim(offset);
    return this.#format(offset);
  }

  hasFree(): boolean {
    return this.#space.peek() !== undefined;
  }

  /** Marks an address as in use. Returns false if it is not in this pool. */
  claim(address: string, isInitialLoad: boolean): boolean {
    const offset = this.#offsetOf(address);
    if (offset === undefined) return false;
    if (isInitialLoad) this.#space.restore(offset);
    else this.#space.claim(offset);
    return true;
  }

  /** Releases an address. Returns false if it is not in this pool. */
  release(address: string): boolean {
    const offset = this.#offsetOf(address);
    if (offset === undefined) return false;
    this.#space.release(offset);
    return true;
  }

  #reserve(value: bigint): void {
    const offset = value - this.#base;
    if (offset >= 0n && offset <= BigInt(this.#last) && !this.#space.has(Number(offset)))
      this.#space.claim(Number(offset));
  }

  #format(offset: number): string {
    const { family } = this.subnet;
    if (family === 4) return formatIpv4(this.#base4 + offset) + this.#suffix;
    return formatAddress({ family, value: this.#base + BigInt(offset) }) + this.#suffix;
  }

  #offsetOf(address: string): number | undefined {
    const isIpv4 = !address.includes(':');
    if (isIpv4 !== (this.subnet.family === 4)) return undefined;
    const slash = address.indexOf('/');
    const text = slash < 0 ? address : address.slice(0, slash);
    const offset = isIpv4 ? ipv4Value(text) - this.#base4 : this.#offsetOf6(text);
    return offset >= 0 && offset <= this.#last ? offset : undefined;
  }

  #offsetOf6(text: string): number {
    const value = parseAddress(text)?.value ?? this.#base - 1n;
    const offset = value - this.#base;
    return offset < 0n || offset > BigInt(this.#last) ? -1 : Number(offset);
  }
}

/** Parses an address produced by `formatIpv4`. This is a hot path (see the `control` benchmark). */
function ipv4Value(text: string): number {
  let value = 0;
  let octet = 0;
  for (let index = 0; index < text.length; index++) {
    const digit = text.charCodeAt(index) - 48;
    if (digit === -2) {
      value = value * 256 + octet;
      octet = 0;
    } else {
      assert(digit >= 0 && digit <= 9, 'an allocated address must be a valid IPv4 address', { text });
      octet = octet * 10 + digit;
    }
  }
  return value * 256 + octet;
}
