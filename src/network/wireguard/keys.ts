import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { rm, stat } from 'node:fs/promises';
import type { Clock, Instant } from '../../base/index.ts';
import type { TunnelKey } from '../../model/index.ts';
import { readIfExists, readScript, replaceFileWithoutSync } from '../../os/index.ts';
import type { RunWithInput } from '../kernel/kernel.ts';
import type { LocalTunnel } from '../plan/desired-state.ts';

/** How long a key is used before its successor is generated. This matches Swarm's key rotation interval. */
export const KEY_LIFETIME_MS = 12 * 60 * 60_000;
/** How long each rotation step waits for briefly disconnected nodes. Connected nodes learn a key within a second. */
export const KEY_OVERLAP_MS = 5 * 60_000;

export interface LocalKey extends TunnelKey {
  readonly createdAt: Instant;
  /** When this node first saw that the cluster has the key and is distributing it to the other nodes. */
  readonly acknowledgedAt?: Instant;
}

/**
 * Decides the next rotation step for a node's keys, which are ordered oldest first.
 *
 * Peers use a new key as soon as they learn it. This node starts sending with it after one overlap period and deletes
 * the old key after a second one, so that no node sends with a key that its peer does not know.
 */
export function nextRotationStep([older, newer]: readonly LocalKey[], now: Instant): 'generate' | 'drop' | undefined {
  if (older === undefined) return 'generate';
  if (newer === undefined) return now - older.createdAt >= KEY_LIFETIME_MS ? 'generate' : undefined;
  return isAcknowledgedFor(newer, 2 * KEY_OVERLAP_MS, now) ? 'drop' : undefined;
}

/** Returns the key that the node sends with. */
export function sendingKey([older, newer]: readonly LocalKey[], now: Instant): LocalKey | undefined {
  return newer !== undefined && isAcknowledgedFor(newer, KEY_OVERLAP_MS, now) ? newer : older;
}

function isAcknowledgedFor({ acknowledgedAt }: LocalKey, ms: number, now: Instant): boolean {
  return acknowledgedAt !== undefined && now - acknowledgedAt >= ms;
}

const SLOTS = [0, 1] as const;

/** The PKCS #8 DER prefix that precedes the 32 bytes of an X25519 private key. */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex');

export interface TunnelKeysOptions {
  /** The path prefix of the private key files. It should be on a tmpfs, so that the keys do not survive a reboot. */
  readonly path: string;
  readonly clock: Clock;
}

/** Generates and rotates this node's WireGuard keys. The private keys stay in local files that WireGuard reads. */
export class TunnelKeys {
  readonly #options: TunnelKeysOptions;
  /** Ordered oldest first. */
  #keys: readonly LocalKey[];
  #advertised: readonly TunnelKey[] = [];

  private constructor(options: TunnelKeysOptions, localKeys: readonly LocalKey[]) {
    this.#options = options;
    this.#keys = localKeys;
  }

  /** Loads the keys that an earlier daemon generated, or generates the first key. */
  static async open(options: TunnelKeysOptions): Promise<TunnelKeys> {
    const found = await Promise.all(SLOTS.map((slot) => loadKey(keyFilePath(options, slot), slot)));
    const localKeys = found.flat().sort((a, b) => a.createdAt - b.createdAt);
    const keys = new TunnelKeys(options, localKeys);
    if (localKeys.length === 0) await keys.#generate();
    keys.advertise();
    return keys;
  }

  /** The public keys to report to the cluster, with the preferred (newest) key first. */
  get advertised(): readonly TunnelKey[] {
    return this.#advertised;
  }

  /** Advertises the current keys. Call this once their tunnels are ready for use. */
  advertise(): void {
    this.#advertised = this.#keys.map(({ Slot, PublicKey }) => ({ Slot, PublicKey })).reverse();
  }

  /**
   * Performs the rotation step that is due, if any, and returns the tunnels that should exist now.
   *
   * @param acknowledged This node's public keys according to the cluster. If the set is empty, no key is in use and
   *   none is rotated.
   */
  async rotate(acknowledged: ReadonlySet<string>): Promise<readonly LocalTunnel[]> {
    const now = this.#options.clock.now();
    this.#keys = this.#keys.map((key) =>
      key.acknowledgedAt === undefined && acknowledged.has(key.PublicKey) ? { ...key, acknowledgedAt: now } : key,
    );
    const step = acknowledged.size === 0 ? undefined : nextRotationStep(this.#keys, now);
    if (step === 'generate') await this.#generate();
    else if (step === 'drop') await this.#dropOldest();
    const sending = sendingKey(this.#keys, now);
    return this.#keys.map((key) => ({
      slot: key.Slot,
      publicKey: key.PublicKey,
      keyFile: keyFilePath(this.#options, key.Slot),
      isSending: key === sending,
    }));
  }

  async #generate(): Promise<void> {
    const Slot = this.#keys[0]?.Slot === 0 ? 1 : 0;
    const { publicKey, privateKey } = generateKeyPairSync('x25519');
    const file = keyFilePath(this.#options, Slot);
    await replaceFileWithoutSync(file, `${base64(privateKey.export({ format: 'jwk' }).d)}\n`);
    this.#keys = [...this.#keys, { Slot, PublicKey: encodePublicKey(publicKey), createdAt: this.#options.clock.now() }];
  }

  async #dropOldest(): Promise<void> {
    const [older, ...newer] = this.#keys;
    if (older !== undefined) await rm(keyFilePath(this.#options, older.Slot), { force: true });
    this.#keys = newer;
  }
}

function keyFilePath({ path }: TunnelKeysOptions, slot: TunnelKey['Slot']): string {
  return `${path}-${slot}.key`;
}

async function loadKey(file: string, Slot: TunnelKey['Slot']): Promise<readonly LocalKey[]> {
  const text = await readIfExists(file);
  if (text === undefined) return [];
  const key = Buffer.concat([PKCS8_PREFIX, Buffer.from(text, 'base64')]);
  const PublicKey = encodePublicKey(createPublicKey(createPrivateKey({ key, format: 'der', type: 'pkcs8' })));
  return [{ Slot, PublicKey, createdAt: (await stat(file)).mtimeMs }];
}

function encodePublicKey(key: KeyObject): string {
  return base64(key.export({ format: 'jwk' }).x);
}

/** Converts base64url to the standard base64 that WireGuard uses for keys. */
function base64(text = ''): string {
  return Buffer.from(text, 'base64url').toString('base64');
}

/** Reports whether this host can join encrypted overlay networks. */
export async function canEncrypt(run: RunWithInput): Promise<boolean> {
  return (await run(['sh', '-s'], readScript('detect-wireguard.sh'))).trim() === 'yes';
}
