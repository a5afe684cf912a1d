import { join } from 'node:path';
import type { BackupPort } from '../../api/index.ts';
import { type Clock, type Instant, type Log, messageOf, sleep } from '../../base/index.ts';
import { openBackup } from '../../ca/index.ts';
import { readHostFile } from '../../os/index.ts';
import { BackupDirectory } from './directory.ts';

/** The interval at which the schedule checks the node's role and the time. */
const CHECK_INTERVAL_MS = 1_000;
const RETRY_DELAY_MS = 60_000;
const BACKUP_TIMEOUT_MS = 600_000;
const MAX_PASSPHRASE_BYTES = 1_048_576;

export interface BackupScheduleOptions {
  readonly directory: string;
  readonly passphraseFile: string;
  readonly intervalMs: number;
  /** The number of backups to keep. */
  readonly retention: number;
  /** Returns `undefined` unless the node is a manager. `isCurrent` is false while it catches up or has no leader. */
  readonly manager: () =>
    | { readonly clusterId: string; readonly nodeId: string; readonly isCurrent: boolean }
    | undefined;
  readonly backup: BackupPort;
  readonly clock: Clock;
  readonly wall: Pick<Clock, 'now'>;
  readonly log: Pick<Log, 'info' | 'error'>;
}

export interface BackupReport {
  readonly intervalMs: number;
  /** The age of the last verified backup, which is infinite if there is none. */
  readonly ageMs: number;
  /** The number of failed attempts since the daemon started. */
  readonly failures: number;
}

/**
 * Writes backups at an interval while the node is a manager. The file names contain the cluster, the node and the time.
 * The schedule thus survives a restart, and a manager never deletes the backups of another manager or of a lost cluster.
 */
export class BackupSchedule {
  readonly #options: BackupScheduleOptions;
  readonly #directory: BackupDirectory;
  #latest: { readonly prefix: string; readonly at: Instant } | undefined;
  #retryAt = Number.NEGATIVE_INFINITY;
  #failures = 0;

  constructor(options: BackupScheduleOptions) {
    this.#options = options;
    this.#directory = new BackupDirectory(options.directory);
  }

  /** Returns `undefined` unless the node is a manager. */
  report(): BackupReport | undefined {
    const { manager, intervalMs } = this.#options;
    return manager() && { intervalMs, ageMs: this.#ageMs(), failures: this.#failures };
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.check(signal);
      await sleep(this.#options.clock, CHECK_INTERVAL_MS, signal);
    }
  }

  /** Writes a backup if one is due. A failure is logged and counted, and it deletes no earlier backup. */
  async check(signal: AbortSignal): Promise<void> {
    const { clock, wall, intervalMs, directory, log } = this.#options;
    const manager = this.#options.manager();
    if (manager === undefined || clock.now() < this.#retryAt) return;
    const prefix = `swarm-${manager.clusterId}-${manager.nodeId}-`;
    try {
      if (this.#latest?.prefix !== prefix) {
        this.#latest = undefined;
        const newest = (await this.#list(prefix, signal)).find(({ at }) => at <= wall.now());
        this.#latest = { prefix, at: newest?.at ?? Number.NEGATIVE_INFINITY };
      }
      // The age is negative if the clock was set back.
      if (manager.isCurrent && Math.abs(this.#ageMs()) >= intervalMs)
        await this.#write(prefix, AbortSignal.any([signal, AbortSignal.timeout(BACKUP_TIMEOUT_MS)]));
    } catch (error) {
      if (signal.aborted) return;
      this.#failures++;
      this.#retryAt = clock.now() + Math.min(intervalMs, RETRY_DELAY_MS);
      log.error({ directory, error: messageOf(error) }, 'the scheduled backup failed and will be retried');
    }
  }

  #ageMs(): number {
    return this.#options.wall.now() - (this.#latest?.at ?? Number.NEGATIVE_INFINITY);
  }

  async #write(prefix: string, signal: AbortSignal): Promise<void> {
    const { directory, passphraseFile, retention, backup, wall, log } = this.#options;
    const passphrase = (await readHostFile(passphraseFile, MAX_PASSPHRASE_BYTES)).replace(/\r?\n$/, '');
    if (passphrase === '') throw new Error(`the passphrase in ${passphraseFile} is empty`);
    const earlier = await this.#list(prefix, signal);
    const at = wall.now();
    const name = `${prefix}${new Date(at).toISOString().replaceAll(/[-:]|\.\d+/g, '')}.backup`;
    const partial = `.${prefix}partial`;
    try {
      await this.#directory.write(partial, await backup(passphrase, signal), signal);
      // Decryption authenticates every chunk, and it detects a truncated file.
      await using written = this.#directory.read(partial, signal);
      for await (const _ of (await openBackup(written, passphrase)).chunks);
      await this.#directory.rename(partial, name);
    } catch (error) {
      await this.#directory.remove(partial);
      throw error;
    }
    this.#latest = { prefix, at };
    log.info({ file: join(directory, name) }, 'wrote a scheduled backup');
    for (const expired of earlier.filter((other) => other.name !== name).slice(retention - 1))
      await this.#directory.remove(expired.name);
  }

  /** Lists this manager's backups, newest first. */
  async #list(prefix: string, signal: AbortSignal): Promise<Array<{ name: string; at: Instant }>> {
    const pattern = new RegExp(`^${prefix}(\\d{4})(\\d\\d)(\\d\\dT\\d\\d)(\\d\\d)(\\d\\dZ)\\.backup$`);
    return (await this.#directory.list(signal))
      .filter((name) => pattern.test(name))
      .map((name) => ({ name, at: Date.parse(name.replace(pattern, '$1-$2-$3:$4:$5')) }))
      .sort((a, b) => b.at - a.at);
  }
}
