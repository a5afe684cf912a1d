import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import type { Clock, Instant } from '../../base/index.ts';
import type { TunnelKey } from '../../model/index.ts';
import type { RunOnText } from '../kernel/kernel.ts';
import type { OwnTunnel } from '../plan/desired-state.ts';

/** How long a key serves before the next one is made, ms; as long as Swarm's. */
export const LIFE_MS = 12 * 60 * 60_000;
/** Nodes hear of a new key within a second. So long is waited for those that are away for a moment, ms. */
export const OVERLAP_MS = 5 * 60_000;

export interface HeldKey extends TunnelKey {
  readonly madeAt: Instant;
  /** When the node first heard from the cluster that it knows the key, and so tells it to the others. */
  readonly knownSince?: Instant;
}

/**
 * What is to change of a node's keys, the older first. Others send by a new key as soon as they hear of it. The node itself does so when they
 * surely have, and lets go of the old one as much later: at no time does anybody send by a key that the other does not know.
 */
export function nextTurn([older, newer]: readonly HeldKey[], now: Instant): 'make' | 'drop' | undefined {
  if (older === undefined) return 'make';
  if (newer === undefined) return now - older.madeAt >= LIFE_MS ? 'make' : undefined;
  return isKnownFor(newer, 2 * OVERLAP_MS, now) ? 'drop' : undefined;
}

/** The key by which the node sends. */
export function sendingKey([older, newer]: readonly HeldKey[], now: Instant): HeldKey | undefined {
  return newer !== undefined && isKnownFor(newer, OVERLAP_MS, now) ? newer : older;
}

function isKnownFor({ knownSince }: HeldKey, ms: number, now: Instant): boolean {
  return knownSince !== undefined && now - knownSince >= ms;
}

const SLOTS = [0, 1] as const;

/** What stands before the 32 bytes of such a private key in PKCS #8. */
const BEFORE_PRIVATE_KEY = Buffer.from('302e020100300506032b656e04220420', 'hex');

export interface TunnelKeysOptions {
  /** Begins the paths of the files with the private keys: in memory, so that they end with the machine's run. */
  readonly path: string;
  readonly clock: Clock;
}

/** The keys by which other nodes know this one's tunnels. The private ones are made here, and read by WireGuard alone. */
export class TunnelKeys {
  readonly #options: TunnelKeysOptions;
  /** The older first. */
  #held: readonly HeldKey[];
  #told: readonly TunnelKey[] = [];

  private constructor(options: TunnelKeysOptions, held: readonly HeldKey[]) {
    this.#options = options;
    this.#held = held;
  }

  /** Goes on with those that an earlier process made. */
  static async open(options: TunnelKeysOptions): Promise<TunnelKeys> {
    const found = await Promise.all(SLOTS.map((slot) => heldKey(fileOf(options, slot), slot)));
    const held = found.flat().sort((a, b) => a.madeAt - b.madeAt);
    const keys = new TunnelKeys(options, held);
    if (held.length === 0) await keys.#make();
    keys.tell();
    return keys;
  }

  /** For the cluster: that to be used first. */
  get told(): readonly TunnelKey[] {
    return this.#told;
  }

  /** What there is now can be used: the cluster may know of it. */
  tell(): void {
    this.#told = this.#held.map(({ Slot, PublicKey }) => ({ Slot, PublicKey })).reverse();
  }

  /** The tunnels that there are to be now. `known`: the keys by which the cluster says that others know this node; without any none is in use. */
  async turn(known: ReadonlySet<string>): Promise<readonly OwnTunnel[]> {
    const now = this.#options.clock.now();
    this.#held = this.#held.map((key) =>
      key.knownSince === undefined && known.has(key.PublicKey) ? { ...key, knownSince: now } : key,
    );
    const turn = known.size === 0 ? undefined : nextTurn(this.#held, now);
    if (turn === 'make') await this.#make();
    else if (turn === 'drop') await this.#drop();
    const sending = sendingKey(this.#held, now);
    return this.#held.map((key) => ({
      slot: key.Slot,
      publicKey: key.PublicKey,
      keyFile: fileOf(this.#options, key.Slot),
      isSending: key === sending,
    }));
  }

  async #make(): Promise<void> {
    const Slot = this.#held[0]?.Slot === 0 ? 1 : 0;
    const { publicKey, privateKey } = generateKeyPairSync('x25519');
    const file = fileOf(this.#options, Slot);
    await writeFile(`${file}.new`, `${base64(privateKey.export({ format: 'jwk' }).d)}\n`, { mode: 0o600 });
    await rename(`${file}.new`, file);
    this.#held = [...this.#held, { Slot, PublicKey: publicText(publicKey), madeAt: this.#options.clock.now() }];
  }

  async #drop(): Promise<void> {
    const [older, ...newer] = this.#held;
    if (older !== undefined) await rm(fileOf(this.#options, older.Slot), { force: true });
    this.#held = newer;
  }
}

function fileOf({ path }: TunnelKeysOptions, slot: TunnelKey['Slot']): string {
  return `${path}-${slot}.key`;
}

async function heldKey(file: string, Slot: TunnelKey['Slot']): Promise<readonly HeldKey[]> {
  let text: string;
  try {
    text = await readFile(file, 'utf8');
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return [];
    throw error;
  }
  const key = Buffer.concat([BEFORE_PRIVATE_KEY, Buffer.from(text, 'base64')]);
  const PublicKey = publicText(createPublicKey(createPrivateKey({ key, format: 'der', type: 'pkcs8' })));
  return [{ Slot, PublicKey, madeAt: (await stat(file)).mtimeMs }];
}

function publicText(key: KeyObject): string {
  return base64(key.export({ format: 'jwk' }).x);
}

/** As WireGuard reads and writes keys. */
function base64(text = ''): string {
  return Buffer.from(text, 'base64url').toString('base64');
}

/**
 * Whether WireGuard is here: its tool, and a kernel that has it or a process that does the same. What is tried goes with the namespace in which
 * it is tried. Tunnels lead to addresses of IPv6.
 */
const SCRIPT = `[ -e /proc/sys/net/ipv6 ] && command -v wg > /dev/null || exit 0
if unshare --net ip link add probe type wireguard 2> /dev/null; then echo yes; exit; fi
if [ -e /dev/net/tun ] && command -v wireguard-go > /dev/null; then echo yes; fi
`;

/** Whether this machine can take part in encrypted networks. */
export async function canEncrypt(run: RunOnText): Promise<boolean> {
  return (await run(['sh', '-s'], SCRIPT)).trim() === 'yes';
}
