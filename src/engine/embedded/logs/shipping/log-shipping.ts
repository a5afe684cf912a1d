import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, Semaphore } from '../../../../base/index.ts';
import type { ShippingLogDriver } from '../../../../model/index.ts';
import { replaceFile } from '../../../../os/index.ts';
import type { EngineLogger } from '../../../logger.ts';
import type { Container } from '../../containers/container.ts';
import { parseRecord } from '../../host/parse-record.ts';
import { contentSize, type LogFile, listLogFiles } from '../files.ts';
import type { LogSource } from '../reader.ts';
import { DatagramSockets } from './datagram-sockets.ts';
import { readPosition, startOfFile } from './position.ts';
import { endedSource, Shipper, type ShippingCounters } from './shipper.ts';
import type { ShippingTarget } from './target.ts';

/** The limits for the unshipped logs of removed containers. Beyond them, the oldest logs are dropped. */
const MAX_KEPT_BYTES = 512 * 1024 ** 2;
const MAX_KEPT_LOGS = 500;
/** At shutdown, collectors have this long to confirm what they received, so that it is not sent again. */
const STOP_GRACE_MS = 2_000;
const TARGET_FILE = 'target.json';
const TARGET_VERSION = 1;

export type LogShippingCounters = Readonly<Record<ShippingLogDriver, Readonly<ShippingCounters>>>;

type LoggingContainer = Pick<Container, 'record' | 'logDirectory' | 'watch'>;

interface LogShippingOptions {
  /** Holds the file `ID.position` for each log, and the directory `ID` with the log of a removed container. */
  readonly directory: string;
  readonly hostname: string;
  readonly clock: Clock;
  readonly log: EngineLogger;
}

const zero = (): ShippingCounters => ({ shippedLines: 0, droppedBytes: 0, unconfirmedBytes: 0, failures: 0 });

/** Runs a shipper for each container whose log driver has a collector. A shipper can outlive its container. */
export class LogShipping {
  readonly counters = { fluentd: zero(), gelf: zero(), journald: zero(), syslog: zero() };
  readonly #options: LogShippingOptions;
  readonly #datagrams: DatagramSockets;
  readonly #turns = new Semaphore(1);
  readonly #shippers = new Map<string, Shipper>();
  /** The size in bytes of each removed container's log, oldest first. */
  readonly #kept = new Map<string, number>();
  #isClosed = false;

  constructor(options: LogShippingOptions) {
    this.#options = options;
    this.#datagrams = new DatagramSockets();
  }

  /** Resumes the logs of all containers, including removed ones, and deletes leftover files. */
  async recover(containers: readonly LoggingContainer[]): Promise<void> {
    const { directory, log } = this.#options;
    const names = await readdir(directory);
    for (const id of names.filter((name) => !name.includes('.'))) {
      try {
        const path = join(directory, id, TARGET_FILE);
        // `release` wrote the file.
        const target = parseRecord(await readFile(path, 'utf8'), path, TARGET_VERSION).target as ShippingTarget;
        await this.#keep(await this.#shipperFor(target, endedSource(join(directory, id))));
      } catch (cause) {
        log.error({ container: id, cause }, 'failed to resume the log of a removed container');
      }
    }
    for (const container of containers) {
      if (container.record.log.shipping === undefined) continue;
      // A container that exited while the daemon was down has no rotator.
      const [older, newer] = (await listLogFiles(container.logDirectory)).slice(-2);
      await this.start(container);
      if (older && newer) this.rotated(container, older, newer);
    }
    for (const id of names.map((name) => name.replace(/\..*/, ''))) if (!this.#shippers.has(id)) await this.#delete(id);
  }

  /** Ships a container's log in the background until its current run ends. Does nothing for other log drivers. */
  async start(container: LoggingContainer): Promise<void> {
    const { id, name, image, args, createdAt, log } = container.record;
    if (log.shipping === undefined) return;
    const { hostname } = this.#options;
    const details = { id, name, imageId: image.id, imageName: image.reference, command: args.join(' '), createdAt };
    const shipper = await this.#shipperFor(
      { ...log.shipping, ...details, hostname },
      {
        directory: container.logDirectory,
        hasEnded: () => !['starting', 'running'].includes(container.record.state.kind),
        onEnd: (wake) => container.watch(wake),
      },
    );
    if (!this.#isClosed) void shipper.ship();
  }

  /** Reports that rotation is about to delete a file of a container's log. */
  expire(id: string, file: LogFile): void {
    this.#shippers.get(id)?.expire(file);
  }

  /** Reports two consecutive files of a container's log, so that output that was lost between them is counted. */
  rotated({ record: { id, log } }: LoggingContainer, older: LogFile, newer: LogFile): void {
    this.#shippers.get(id)?.countGap(older, newer, log.maxSizeBytes);
  }

  /** Takes over the unshipped log of a container that is being removed. It does not wait for the collector. */
  async release({ record: { id }, logDirectory }: LoggingContainer): Promise<void> {
    const shipper = this.#shippers.get(id);
    if (shipper === undefined || this.#kept.has(id)) return;
    if (shipper.isIdle && !this.#isClosed) return this.#delete(id);
    try {
      const text = JSON.stringify({ version: TARGET_VERSION, target: shipper.target });
      await replaceFile(join(logDirectory, TARGET_FILE), text);
      shipper.moveTo(join(this.#options.directory, id));
    } catch (cause) {
      // Removing a container must work on a full disk.
      this.#options.log.warn({ container: id, cause }, 'failed to keep the unshipped log of a removed container');
      return this.#drop(id, logDirectory);
    }
    await this.#keep(shipper);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(Array.from(this.#shippers.values(), (shipper) => shipper.stop(STOP_GRACE_MS)));
    this.#datagrams.close();
  }

  async #shipperFor(target: ShippingTarget, source: LogSource): Promise<Shipper> {
    const existing = this.#shippers.get(target.id);
    if (existing !== undefined) return existing;
    const { directory, clock, log } = this.#options;
    const positionFile = join(directory, `${target.id}.position`);
    const position = await readPosition(positionFile).catch((cause: unknown) => {
      log.warn({ container: target.id, cause }, 'failed to read the log position; shipping the log from its start');
      return startOfFile(0);
    });
    const counters = this.counters[target.driver];
    const shared = { clock, log, datagrams: this.#datagrams, turns: this.#turns };
    const shipper = new Shipper({ ...shared, target, counters, positionFile }, source, position);
    this.#shippers.set(target.id, shipper);
    return shipper;
  }

  /** Ships the log of a removed container in the background, and then deletes it. */
  async #keep(shipper: Shipper): Promise<void> {
    const { directory, log } = this.#options;
    const { id } = shipper.target;
    this.#kept.set(id, sum((await listLogFiles(join(directory, id))).map(contentSize)));
    shipper
      .ship()
      .then(() => (this.#isClosed || !this.#kept.has(id) ? undefined : this.#delete(id)))
      .catch((cause: unknown) => log.error({ container: id, cause }, 'failed to delete a shipped log'));
    for (const oldest of this.#kept.keys()) {
      if (oldest === id || (this.#kept.size <= MAX_KEPT_LOGS && sum([...this.#kept.values()]) <= MAX_KEPT_BYTES)) break;
      log.warn({ container: oldest }, 'dropped the unshipped log of a removed container');
      await this.#drop(oldest, join(directory, oldest));
    }
  }

  async #drop(id: string, logDirectory: string): Promise<void> {
    this.#kept.delete(id);
    await this.#shippers.get(id)?.stop(0);
    for (const file of await listLogFiles(logDirectory)) this.expire(id, file);
    await this.#delete(id);
  }

  async #delete(id: string): Promise<void> {
    this.#kept.delete(id);
    this.#shippers.delete(id);
    for (const name of [id, `${id}.position`, `${id}.position.new`])
      await rm(join(this.#options.directory, name), { recursive: true, force: true });
  }
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
