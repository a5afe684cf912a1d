import crypto from 'node:crypto';
import { promisify } from 'node:util';
import { type Clock, Semaphore } from '../../base/index.ts';
import { RateLimit } from '../../ca/index.ts';
import { accessError } from '../http/errors.ts';

/** The Argon2id parameters that OWASP recommends. The memory is in KiB. */
const COST = { memory: 19_456, passes: 2, parallelism: 1 };
const PREFIX = `$argon2id$v=19$m=${COST.memory},t=${COST.passes},p=${COST.parallelism}$`;
const SALT_BYTES = 16;

/** Hashing shares the thread pool with the disk writes of the Raft log, so it may use only one thread. */
const hashing = new Semaphore(1);

/** Returns the hash of a password in the PHC string format. */
export async function hashPassword(
  password: string,
  signal: AbortSignal,
  nonce: Buffer = crypto.randomBytes(SALT_BYTES),
): Promise<string> {
  const parameters = { ...COST, message: password.normalize('NFKC'), nonce, tagLength: 32 };
  const tag = await hashing.run(() => promisify(crypto.argon2)('argon2id', parameters), signal);
  return PREFIX + [nonce, tag].map((bytes) => bytes.toString('base64').replace(/=+$/, '')).join('$');
}

/** Checks a password. It takes as long without a hash, so that the time does not reveal which users exist. */
export async function verifyPassword(
  password: string,
  hash: string | undefined,
  signal: AbortSignal,
): Promise<boolean> {
  const salt = hash?.split('$').at(-2);
  const actual = await hashPassword(password, signal, salt === undefined ? undefined : Buffer.from(salt, 'base64'));
  return hash?.length === actual.length && crypto.timingSafeEqual(Buffer.from(hash), Buffer.from(actual));
}

/** Limits the failed logins on one manager. One address cannot use up the attempts that a user has from elsewhere. */
export class LoginLimiter {
  readonly #clock: Clock;
  readonly #byAddress = new RateLimit({ burst: 30, intervalMs: 2_000 });
  readonly #byPair = new RateLimit({ burst: 5, intervalMs: 60_000 });
  readonly #byUser = new RateLimit({ burst: 30, intervalMs: 10_000 });

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Runs `attempt`. It counts as a failure until it has succeeded, so concurrent guesses gain nothing.
   *
   * @throws `login-rate-limited`, without calling `attempt`.
   */
  async run<T>(address: string, userName: string | undefined, attempt: () => Promise<T>): Promise<T> {
    const name = userName?.toLowerCase();
    const buckets = new Map([[this.#byAddress, address]]);
    if (name !== undefined) buckets.set(this.#byPair, `${address} ${name}`).set(this.#byUser, name);
    for (const [limit, key] of buckets) {
      const waitMs = limit.take(key, this.#clock.now());
      if (waitMs > 0) throw accessError('login-rate-limited', { waitMs });
    }
    const result = await attempt();
    for (const [limit, key] of buckets) limit.refund(key);
    return result;
  }
}
