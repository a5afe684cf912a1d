/** Runs restic on a manager. It works with version 0.14 and later. See docs/design/backups.md#backups. */
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { assert, type Clock, RucheError, Semaphore, sanitizeLine, sleep, withTimeoutSignal } from '../../base/index.ts';
import type { RepositoryAccess } from '../../control/index.ts';
import {
  type BackupLocation,
  type BackupSnapshot,
  parseBackupLocation,
  type RepositoryCredentials,
  type RepositoryDamage,
} from '../../model/index.ts';
import {
  describeExit,
  missingProgramError,
  proxyVariables,
  requireProgram,
  spawn,
  streamProgram,
  TOOL_ENVIRONMENT,
  waitForExit,
  withoutOomProtection,
} from '../../os/index.ts';
import { ChainGraph, listLostStates, listStates } from '../chains/chain-graph.ts';
import { type Link, type LinkOrigin, linkOptions, linkPath, parseLink } from '../chains/link-tags.ts';
import { volumeDataError } from '../errors.ts';
import { resultOf } from '../streams.ts';
import { classifyReadErrors } from './read-errors.ts';
import { findExpired, type RetentionOptions } from './retention.ts';
import {
  backupOptions,
  compareSnapshots,
  FOLLOWS_FILES_TAG,
  orderSnapshots,
  parseSnapshot,
  type ResticSnapshot,
  RUCHE_TAG,
  type SnapshotOrigin,
} from './snapshot-tags.ts';

/** The deadline of short commands. Without one, restic would retry an unreachable server for many minutes. */
const OPEN_TIMEOUT_MS = 60_000;
const LIST_TIMEOUT_MS = 5 * 60_000;
/** A listing that takes longer than this is accompanied by a short command, which shows whether the storage responds at all. */
const SLOW_LISTING_MS = 10_000;
/** After SIGINT, restic gets this long to remove its lock. */
const INTERRUPT_GRACE_MS = 5_000;
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;
const MAX_REASON_CHARACTERS = 500;
/** This is enough for the errors about thousands of files. */
const MAX_ERROR_CHARACTERS = 4_000_000;
const COMMAND_NOT_FOUND = 127;
/** A pack has up to about 16 MiB, so a daily check reads at most 4 GiB, or what it takes to read everything in a month. */
const PACKS_PER_CHECK = 256;
const MAX_SHARES = 30;
const FAILED_CHECK = /repository contains errors|LoadIndex returned errors|repository is damaged/;
/** Matches restic's error about a conflicting lock, and captures the hostname of its holder. */
const LOCKED = /already locked (?:exclusively )?by PID \d+ on (\S*) by /;
/** Matches the warning that restic prints when append-only storage refuses to delete a file. */
const REFUSED_DELETION =
  /^Remove\(<(?:snapshot|index|data)\/.*(?:403 Forbidden|Access ?Denied|permission denied|operation not permitted)/im;
/** Matches restic's warning about a lock that another process has removed since it was listed. Old versions retry for a minute. */
const VANISHED_LOCK = /^Load\(<lock\/.*retrying after.*(?:does not exist|no such file|not found|NoSuchKey)/im;
/** Keeps the command line of `restic forget` far below the kernel's limit. */
const MAX_IDS_PER_COMMAND = 5_000;

export interface ResticOptions {
  /** Holds restic's cache and temporary files, which are encrypted. */
  readonly cacheDirectory: string;
  /** Holds the keys of the running commands. It should be in memory. */
  readonly runDirectory: string;
  readonly clock: Clock;
  /** The name of this manager, for errors. */
  readonly nodeName: () => string;
}

/** One prepared run of restic. Disposing of it deletes its keys. */
interface Invocation extends AsyncDisposable {
  readonly command: [file: string, args: string[]];
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

interface RunOptions {
  /** The standard input. */
  readonly content?: AsyncIterable<Uint8Array> | undefined;
  /** Gets the error output so far, whenever there is more. If it throws, the command is stopped. */
  readonly onErrors?: (stderr: string) => void;
}

/** Set once restic has met its requirement, so that each command needs only one process. */
let _checkedProgram: string | undefined;

/**
 * Runs restic commands against a repository. All methods can throw `program-unusable`, `restic-wrong-password` or
 * `restic-failed`, and those that take a lock can throw `restic-locked`.
 */
export class Restic {
  readonly #options: ResticOptions;
  /** Serializes `requireUnlocked`, so that one call cannot remove the lock of a backup that another has let start. */
  readonly #unlocking = new Semaphore(1);

  constructor(options: ResticOptions) {
    this.#options = options;
  }

  /** Deletes the keys and temporary files that a killed daemon has left. Call it before any other method. */
  async cleanUp(): Promise<void> {
    const { runDirectory, cacheDirectory } = this.#options;
    for (const path of [runDirectory, join(cacheDirectory, 'tmp')]) await rm(path, { recursive: true, force: true });
  }

  /** Checks the password of a repository, or creates one if the location has none. Returns whether it was created. */
  async openOrCreate(access: RepositoryAccess, signal: AbortSignal): Promise<boolean> {
    try {
      await this.#run(access, ['cat', 'config', '--no-lock'], signal, OPEN_TIMEOUT_MS);
      return false;
    } catch (error) {
      // restic reports some other errors in the same way. `init` then fails too, and it never overwrites a repository.
      const mayBeMissing = error instanceof RucheError && /Is there a repository|does not exist/.test(error.message);
      if (!mayBeMissing) throw error;
    }
    await this.#run(access, ['init'], signal, OPEN_TIMEOUT_MS);
    return true;
  }

  /**
   * Verifies that the repository can be opened and has no exclusive lock. If it has one whose process is known to have
   * exited, that lock is removed.
   *
   * @param isAbandoned Reports whether the process that has taken an exclusive lock on this host has exited.
   * @throws {RucheError} `restic-locked` if the lock stays.
   */
  requireUnlocked(
    access: RepositoryAccess,
    isAbandoned: (hostname: string) => boolean,
    signal: AbortSignal,
  ): Promise<void> {
    return this.#unlocking.run(async () => {
      if ((await this.#findExclusiveLock(access, signal)) === undefined) return;
      await this.#removeStaleLocks(access, signal);
      const hostname = await this.#findExclusiveLock(access, signal);
      if (hostname === undefined) return;
      if (!isAbandoned(hostname)) throw volumeDataError('restic-locked', { hostname });
      // restic cannot remove a single lock. But no other process can hold one while an exclusive lock exists.
      await this.#run(access, ['unlock', '--remove-all'], signal, OPEN_TIMEOUT_MS);
    }, signal);
  }

  /** Returns the hostname in the repository's exclusive lock, if it has one. */
  async #findExclusiveLock(access: RepositoryAccess, signal: AbortSignal): Promise<string | undefined> {
    try {
      // This command takes a shared lock, which conflicts only with an exclusive one.
      await this.#run(access, ['cat', 'config'], signal, OPEN_TIMEOUT_MS);
      return undefined;
    } catch (error) {
      if (error instanceof RucheError && error.code === 'restic-locked') return String(error.params.hostname);
      throw error;
    }
  }

  /** Removes the locks that are older than 30 minutes, and those of processes on this host that have exited. */
  async #removeStaleLocks(access: RepositoryAccess, signal: AbortSignal): Promise<void> {
    await this.#run(access, ['unlock'], signal, OPEN_TIMEOUT_MS);
  }

  /**
   * Returns Ruche's snapshots of all clusters, in the order of `compareSnapshots`. A chain is listed as the states
   * that it can restore.
   *
   * @param onUnreadable Called for each snapshot that is omitted because its size cannot be read, and for the newest
   *   state of a volume if its chain lacks a link.
   */
  async list(
    access: RepositoryAccess,
    signal: AbortSignal,
    onUnreadable?: (snapshot: BackupSnapshot) => void,
  ): Promise<BackupSnapshot[]> {
    using watch = this.#watchStorage(access, signal);
    const query = <T>(...args: string[]) => this.#query<T>(access, args, watch.signal);
    // Only `find` reports the sizes in all versions. A snapshot that only one of the commands sees is being added or removed.
    const [snapshots, found] = await Promise.all([
      query<ResticSnapshot>('snapshots'),
      query<{ readonly snapshot: string; readonly matches: ReadonlyArray<{ readonly size?: number }> }>('find', '*'),
    ]);
    const sizes = new Map(found.map(({ snapshot, matches }) => [snapshot, matches[0]?.size]));
    const { links, others } = separateLinks(snapshots);
    const readable = others.flatMap((snapshot) => {
      const size = sizes.get(snapshot.id);
      const parsed = parseSnapshot(snapshot, size ?? 0);
      if (size === undefined) onUnreadable?.(parsed);
      return size === undefined ? [] : parsed;
    });
    const followers = snapshots.filter(({ tags }) => tags?.includes(FOLLOWS_FILES_TAG));
    const archives = orderSnapshots(readable, new Set(followers.map(({ id }) => id)));

    const graph = new ChainGraph(links.filter(({ ID }) => sizes.get(ID) !== undefined));
    for (const state of listLostStates(graph, links)) onUnreadable?.(state);
    return [...archives, ...listStates(graph, ({ ID }) => sizes.get(ID) ?? 0)].sort(compareSnapshots);
  }

  /** Returns the links of all clusters, and their archives of volumes. Without their sizes, that is faster than `list`. */
  async listLinks(
    access: RepositoryAccess,
    signal: AbortSignal,
  ): Promise<{ readonly links: Link[]; readonly archives: Array<Omit<BackupSnapshot, 'SizeBytes'>> }> {
    const { links, others } = separateLinks(await this.#query<ResticSnapshot>(access, ['snapshots'], signal));
    const parsed = others.map((snapshot) => parseSnapshot(snapshot, 0));
    return { links, archives: parsed.filter(({ Kind, Problem }) => Kind === 'files' && Problem === undefined) };
  }

  /** Stores a stream as a snapshot, and returns its ID. If the stream throws, there is no snapshot, and the error is rethrown. */
  store(
    access: RepositoryAccess,
    origin: SnapshotOrigin,
    content: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string> {
    return this.#store(access, backupOptions(origin), { content }, signal);
  }

  /** Like `store`, for a link of a chain. It fails instead of waiting for a vanished lock, because the next attempt is faster. */
  storeLink(
    access: RepositoryAccess,
    origin: LinkOrigin,
    content: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string> {
    const onErrors = (stderr: string) => {
      if (VANISHED_LOCK.test(stderr)) throw this.#error('backup', 'another process has just removed its lock');
    };
    // Without `--force`, some versions of restic read all snapshots to find a parent, which a stream cannot use.
    return this.#store(access, ['--force', ...linkOptions(origin)], { content, onErrors }, signal);
  }

  async #store(
    access: RepositoryAccess,
    options: readonly string[],
    run: RunOptions,
    signal: AbortSignal,
  ): Promise<string> {
    const args = ['backup', '--stdin', '--json', '--quiet', ...options];
    const output = await this.#runUntilAborted(access, args, signal, run);
    const [, id] = /"snapshot_id":"([0-9a-f]{8,64})"/.exec(output) ?? [];
    if (id === undefined) throw this.#error('backup', 'it has reported no snapshot');
    return id;
  }

  /**
   * Streams the content of a snapshot. restic verifies the hash of each piece.
   *
   * @throws {RucheError} `restic-damaged`
   */
  async *read(
    access: RepositoryAccess,
    snapshot: Pick<BackupSnapshot, 'ID' | 'Path' | 'SizeBytes'>,
    signal: AbortSignal,
  ): AsyncGenerator<Buffer> {
    let bytes = 0;
    for await (const chunk of this.#dump(access, snapshot, [], signal)) {
      bytes += chunk.length;
      yield chunk;
    }
    if (bytes !== snapshot.SizeBytes)
      throw this.#error('dump', `it has returned ${bytes} of ${snapshot.SizeBytes} bytes`);
  }

  /** Like `read`, for a link of a chain. Its streams mark their own ends. */
  readLink(access: RepositoryAccess, link: Link, signal: AbortSignal): AsyncGenerator<Buffer> {
    return this.#dump(access, { ID: link.ID, Path: linkPath(link) }, [], signal);
  }

  async *#dump(
    access: RepositoryAccess,
    { ID, Path }: Pick<BackupSnapshot, 'ID' | 'Path'>,
    options: readonly string[],
    signal: AbortSignal,
  ): AsyncGenerator<Buffer> {
    // Without a lock, a restore also works from read-only storage, and it cannot leave a stale lock.
    await using invocation = await this.#prepare(access, ['dump', '--no-lock', '--quiet', ...options, '--', ID, Path]);
    const { command, cwd, env } = invocation;
    const status = yield* streamProgram(command, { cwd, env, signal });
    if (status.code !== 0) {
      this.#requireDownloads(status.stderr);
      const reason = classifyReadErrors(status.stderr).evidence;
      if (reason !== undefined) throw volumeDataError('restic-damaged', { id: ID, reason });
    }
    this.#checkExit('dump', status);
  }

  /**
   * Checks the repository's structure and reads its data. No backup may be running.
   *
   * @param round Selects a share of a large repository. Consecutive rounds cover all of it.
   * @returns restic's description of the damage, or `undefined` if there is none.
   * @throws {RucheError} `restic-unreadable` if a download has failed, because the result is then unknown.
   */
  async check(access: RepositoryAccess, round: number | 'all', signal: AbortSignal): Promise<string | undefined> {
    await this.#removeStaleLocks(access, signal);
    let selection = '--read-data';
    if (round !== 'all') {
      const packs = await this.#run(access, ['list', 'packs', '--no-lock', '--quiet'], signal, LIST_TIMEOUT_MS);
      selection = `--read-data-subset=${shareOf(round, packs.trim().split('\n').length)}`;
    }
    let stderr = '';
    const onErrors = (text: string) => {
      stderr = text;
    };
    try {
      await this.#runUntilAborted(access, ['check', '--quiet', selection], signal, { onErrors });
      return undefined;
    } catch (error) {
      if (!(error instanceof RucheError) || !FAILED_CHECK.test(error.message)) throw error;
      this.#requireDownloads(stderr);
      if (classifyReadErrors(stderr).evidence === undefined) throw error;
      return sanitizeLine(error.message);
    }
  }

  /** @throws {RucheError} `restic-unreadable` if restic has reported a download that failed for another reason than damage. */
  #requireDownloads(stderr: string): void {
    const { failedDownload } = classifyReadErrors(stderr);
    if (failedDownload === undefined) return;
    const reason = sanitizeLine(withoutLogins(failedDownload).slice(0, MAX_REASON_CHARACTERS));
    throw volumeDataError('restic-unreadable', { node: this.#options.nodeName(), reason });
  }

  /** Reads Ruche's snapshots, or those with the given IDs, and yields the damaged ones. */
  async *findDamaged(
    access: RepositoryAccess,
    ids: readonly string[] | 'all',
    signal: AbortSignal,
  ): AsyncGenerator<RepositoryDamage['Snapshots'][number]> {
    // `list` leaves out a snapshot whose size cannot be read.
    for (const { id: ID, time, paths } of await this.#query<ResticSnapshot>(access, ['snapshots'], signal)) {
      if (ids !== 'all' && !ids.includes(ID)) continue;
      const snapshot = { ID, Time: new Date(time).toISOString(), Path: paths[0] ?? '' };
      try {
        await resultOf(this.#dump(access, snapshot, ['--no-cache'], signal));
      } catch (error) {
        if (!(error instanceof RucheError && error.code === 'restic-damaged')) throw error;
        yield snapshot;
      }
    }
  }

  /**
   * Rebuilds the index, deletes the snapshots among `ids` that still cannot be read, and prunes all unused data. Until
   * the damaged data is gone, deduplication makes new snapshots refer to it. No backup may be running.
   *
   * @throws {RucheError} `restic-append-only`, or `restic-unreadable` before anything is deleted.
   */
  async repair(access: RepositoryAccess, ids: readonly string[], signal: AbortSignal): Promise<void> {
    await this.#removeStaleLocks(access, signal);
    // restic leaves a file that it cannot download out of the new index, and still succeeds. Its snapshots would then
    // count as damaged, so the first such error stops it.
    await this.#runUntilAborted(access, ['rebuild-index', '--quiet', '--no-cache', '--read-all-packs'], signal, {
      onErrors: (stderr) => this.#requireDownloads(stderr),
    });
    const damaged = await Array.fromAsync(this.findDamaged(access, ids, signal), ({ ID }) => ID);
    await this.#forget(access, damaged, signal);
    await this.#run(access, ['prune', '--quiet', '--max-unused=0'], signal, 0);
  }

  /**
   * Deletes the expired snapshots of one cluster, and prunes the data that only they used. No backup may be running.
   *
   * @returns The number of expired snapshots that remain because the repository is append-only.
   */
  async expire(access: RepositoryAccess, options: RetentionOptions, signal: AbortSignal): Promise<number> {
    const expired = findExpired(await this.#query<ResticSnapshot>(access, ['snapshots'], signal), options);
    return expired.length === 0 ? 0 : await this.remove(access, expired, signal);
  }

  /** Deletes snapshots, and prunes the data that only they used. The result is that of `expire`. No backup may be running. */
  async remove(access: RepositoryAccess, ids: readonly string[], signal: AbortSignal): Promise<number> {
    await this.#removeStaleLocks(access, signal);
    try {
      await this.#forget(access, ids, signal);
    } catch (error) {
      if (error instanceof RucheError && error.code === 'restic-append-only') return ids.length;
      throw error;
    }
    await this.#run(access, ['prune', '--quiet'], signal, 0);
    return 0;
  }

  /**
   * Deletes snapshots, but not their data. It avoids `--prune`, with which some versions of restic also prune the data
   * of a snapshot that they have failed to delete.
   */
  async #forget(access: RepositoryAccess, ids: readonly string[], signal: AbortSignal): Promise<void> {
    for (let start = 0; start < ids.length; start += MAX_IDS_PER_COMMAND)
      await this.#run(access, ['forget', '--quiet', '--', ...ids.slice(start, start + MAX_IDS_PER_COMMAND)], signal, 0);
  }

  /** Returns the snapshots of one cluster, oldest first. Without their sizes, that is faster than `list`, and includes those with damaged data. */
  async listOrigins(
    access: RepositoryAccess,
    clusterId: string,
    signal: AbortSignal,
  ): Promise<Array<Omit<BackupSnapshot, 'SizeBytes'>>> {
    const snapshots = await this.#query<ResticSnapshot>(access, ['snapshots'], signal);
    return snapshots
      .map((snapshot) => parseSnapshot(snapshot, 0))
      .filter(({ ClusterID, Problem }) => ClusterID === clusterId && Problem === undefined)
      .sort(compareSnapshots);
  }

  /** Returns a signal that is aborted if the storage does not respond. A large repository needs a far longer deadline than that takes to find out. */
  #watchStorage(access: RepositoryAccess, outer: AbortSignal): Disposable & { readonly signal: AbortSignal } {
    const controller = new AbortController();
    const signal = AbortSignal.any([outer, controller.signal]);
    const probe = async () => {
      await sleep(this.#options.clock, SLOW_LISTING_MS, signal);
      if (!signal.aborted) await this.#run(access, ['cat', 'config', '--no-lock'], signal, OPEN_TIMEOUT_MS);
    };
    probe().catch((error: unknown) => controller.abort(error));
    return { signal, [Symbol.dispose]: () => controller.abort() };
  }

  async #query<T>(access: RepositoryAccess, args: readonly string[], signal: AbortSignal): Promise<T[]> {
    const options = ['--json', '--no-lock', `--tag=${RUCHE_TAG}`];
    const output = await this.#run(access, [...args, ...options], signal, LIST_TIMEOUT_MS);
    return (JSON.parse(output.trim() || '[]') ?? []) as T[]; // restic documents these formats.
  }

  /**
   * Runs one command, and returns its standard output.
   *
   * @param timeoutMs 0 leaves the deadline to the caller.
   */
  #run(access: RepositoryAccess, args: readonly string[], signal: AbortSignal, timeoutMs: number): Promise<string> {
    if (timeoutMs === 0) return this.#runUntilAborted(access, args, signal, {});
    const what = () => this.#error(args[0] ?? '', `${access.Location} has not responded in time`);
    return withTimeoutSignal(this.#options.clock, { timeoutMs, what, signal }, (inner) =>
      this.#runUntilAborted(access, args, inner, {}),
    );
  }

  async #runUntilAborted(
    access: RepositoryAccess,
    args: readonly string[],
    signal: AbortSignal,
    { content, onErrors }: RunOptions,
  ): Promise<string> {
    const { clock } = this.#options;
    await using invocation = await this.#prepare(access, args);
    const { command, cwd, env } = invocation;
    signal.throwIfAborted();
    const channel = content && (await connectedSockets(join(cwd, 'input')));
    // restic stores a snapshot when its input ends. It inherits the writing end too, so the input ends only when `end` shuts the
    // socket down, and not when this process closes it or dies.
    const stdio = channel
      ? ([channel.reader, 'pipe', 'pipe', channel.writer] as const)
      : (['ignore', 'pipe', 'pipe'] as const);
    const child = spawn(...command, { cwd, env, stdio: [...stdio] });
    channel?.reader.destroy();
    const output: Buffer[] = [];
    let outputBytes = 0;
    child.stdout?.on('data', (chunk: Buffer) => {
      outputBytes += chunk.length;
      if (outputBytes <= MAX_OUTPUT_BYTES) output.push(chunk);
    });

    const failure = new AbortController();
    const ended = AbortSignal.any([signal, failure.signal]);
    // After a refused deletion, some versions of restic keep retrying while they hold the exclusive lock, and others
    // exit with status 0. Stopping at the first refusal gives the same result with all of them.
    let recentErrors = '';
    child.stderr?.on('data', (chunk: string) => {
      recentErrors = recentErrors.slice(-MAX_REASON_CHARACTERS) + chunk;
      if (REFUSED_DELETION.test(recentErrors)) failure.abort(volumeDataError('restic-append-only'));
    });
    let errors = '';
    if (onErrors !== undefined)
      child.stderr?.on('data', (chunk: string) => {
        if (errors.length > MAX_ERROR_CHARACTERS) return;
        errors += chunk;
        try {
          onErrors(errors);
        } catch (error) {
          failure.abort(error);
        }
      });
    const abandoned = Promise.withResolvers<undefined>();
    let cancelKill: () => void = () => undefined;
    const interrupt = () => {
      channel?.writer.destroy();
      child.kill('SIGINT');
      cancelKill = clock.after(INTERRUPT_GRACE_MS, () => {
        child.kill('SIGKILL');
        abandoned.resolve(undefined);
      });
    };
    if (ended.aborted) interrupt();
    else ended.addEventListener('abort', interrupt, { once: true });
    async function* guardedContent() {
      try {
        yield* content ?? [];
      } catch (error) {
        failure.abort(error);
        throw error;
      }
    }
    // A failure to write means that restic has exited, and its status says why.
    if (channel) void Promise.allSettled([pipeline(guardedContent(), channel.writer)]);
    try {
      const status = await Promise.race([waitForExit(child), abandoned.promise]);
      ended.throwIfAborted();
      assert(status !== undefined, 'restic is abandoned only after an abort');
      this.#checkExit(args[0] ?? '', status);
      if (outputBytes > MAX_OUTPUT_BYTES) throw this.#error(args[0] ?? '', 'its output is too large');
      return Buffer.concat(output).toString();
    } finally {
      ended.removeEventListener('abort', interrupt);
      cancelKill();
      channel?.writer.destroy();
    }
  }

  /**
   * Builds the command line, the environment and the key files for one run of restic. Secrets never go into the
   * arguments, because every user of the host can read those.
   */
  async #prepare({ Location, Credentials }: RepositoryAccess, args: readonly string[]): Promise<Invocation> {
    const { cacheDirectory, runDirectory } = this.#options;
    const location = parseBackupLocation(Location);
    assert(location !== undefined, 'the location of a repository was validated');
    _checkedProgram ??= await requireProgram('restic');
    const { Password, S3, Sftp, Rest } = Credentials;
    const temporary = join(cacheDirectory, 'tmp');
    for (const path of [runDirectory, temporary]) await mkdir(path, { recursive: true, mode: 0o700 });
    const cwd = await mkdtemp(`${runDirectory}/`);
    const dispose = () => rm(cwd, { recursive: true, force: true });
    const options = [`--cache-dir=${cacheDirectory}`];
    const files: Record<string, string> = {};
    const caCert = S3?.CACert ?? Rest?.CACert;
    if (caCert !== undefined) {
      files['ca.pem'] = caCert;
      options.push('--cacert=ca.pem');
    }
    if (location.kind === 'sftp' && Sftp !== undefined) {
      files.key = `${Sftp.PrivateKey.trim()}\n`;
      files.known_hosts = Sftp.KnownHosts;
      options.push(`--option=sftp.command=${sshCommand(location)}`);
    }
    try {
      for (const [name, text] of Object.entries(files)) await writeFile(join(cwd, name), text, { mode: 0o600 });
    } catch (error) {
      await dispose();
      throw error;
    }
    const env = {
      ...proxyVariables(),
      ...TOOL_ENVIRONMENT,
      TMPDIR: temporary,
      RESTIC_REPOSITORY: withLogin(location, Rest),
      RESTIC_PASSWORD: Password,
      RESTIC_PROGRESS_FPS: '0.01',
      AWS_ACCESS_KEY_ID: S3?.AccessKeyID,
      AWS_SECRET_ACCESS_KEY: S3?.SecretAccessKey,
      AWS_DEFAULT_REGION: S3?.Region,
    };
    const command = withoutOomProtection('setpriv', ['--pdeathsig=KILL', 'restic', ...options, ...args]);
    return { command, cwd, env, [Symbol.asyncDispose]: dispose };
  }

  #checkExit(command: string, status: { readonly code: number; readonly stderr: string }): void {
    if (status.code === COMMAND_NOT_FOUND) throw missingProgramError('restic');
    if (status.code === 0) return;
    // The last lines have the cause, and the earlier ones report retries.
    const reason = withoutLogins(describeExit(status)).replaceAll(/\s+/g, ' ').slice(-MAX_REASON_CHARACTERS);
    const [, holder] = LOCKED.exec(status.stderr) ?? [];
    if (holder !== undefined) throw volumeDataError('restic-locked', { hostname: sanitizeLine(holder) });
    if (reason.includes('wrong password')) throw volumeDataError('restic-wrong-password');
    if (status.stderr.includes('no space left on device'))
      throw this.#error(
        command,
        'the disk of the repository or of this manager is full; free some space, and try again',
      );
    throw this.#error(command, reason + hintFor(reason));
  }

  #error(command: string, reason: string): RucheError {
    return volumeDataError('restic-failed', { command, node: this.#options.nodeName(), reason });
  }
}

/** A link whose tags cannot be read is one of the others, where it gets a `Problem`. */
function separateLinks(snapshots: readonly ResticSnapshot[]): { links: Link[]; others: ResticSnapshot[] } {
  const links = snapshots.flatMap((snapshot) => parseLink(snapshot) ?? []);
  const linkIds = new Set(links.map(({ ID }) => ID));
  return { links, others: snapshots.filter(({ id }) => !linkIds.has(id)) };
}

/** Returns the value of `--read-data-subset` for a repository with this number of packs. */
export function shareOf(round: number, packs: number): string {
  const shares = Math.min(MAX_SHARES, Math.max(1, Math.ceil(packs / PACKS_PER_CHECK)));
  return `${(round % shares) + 1}/${shares}`;
}

function hintFor(reason: string): string {
  // restic often exits before it has passed on the message of ssh.
  if (reason.includes('sftp session')) return "; check the address, the SSH key and the server's host key";
  if (reason.includes('401 Unauthorized')) return '; check --rest-user and --rest-password-file';
  return '';
}

/** Returns a location with the login for a REST server in its URL. restic 0.14 has no other way to receive it. */
function withLogin({ kind, text }: BackupLocation, rest: RepositoryCredentials['Rest']): string {
  if (kind !== 'rest' || rest?.Login === undefined) return text;
  const [user, password] = [rest.Login.User, rest.Login.Password].map((part) =>
    encodeURIComponent(part.toWellFormed()),
  );
  return text.replace('://', `://${user}:${password}@`);
}

/** Removes the logins from the URLs in a message. restic fails to hide a password that has certain special characters. */
function withoutLogins(message: string): string {
  return message.replaceAll(/(https?:\/\/)[^\s/]*@/g, '$1');
}

/**
 * Returns the command with which restic connects to an SFTP server. restic splits it at spaces, without a shell, and a
 * valid location contains no spaces.
 */
function sshCommand({
  user,
  host,
  port,
}: {
  readonly user: string;
  readonly host: string;
  readonly port: number;
}): string {
  const settings = [
    'BatchMode=yes',
    'IdentitiesOnly=yes',
    'StrictHostKeyChecking=yes',
    'UserKnownHostsFile=known_hosts',
    'GlobalKnownHostsFile=none',
    'ConnectTimeout=20',
    'ServerAliveInterval=30',
  ];
  return `ssh -F none -i key ${settings.map((setting) => `-o ${setting}`).join(' ')} -p ${port} -l ${user} ${host} -s sftp`;
}

/** Returns the two ends of a Unix socket. Node.js has no `socketpair`. */
async function connectedSockets(path: string): Promise<{ readonly reader: Socket; readonly writer: Socket }> {
  const server = createServer({ pauseOnConnect: true }).listen(path);
  try {
    await once(server, 'listening');
    const writer = connect(path);
    const [[reader]] = await Promise.all([once(server, 'connection'), once(writer, 'connect')]);
    return { reader, writer };
  } finally {
    server.close();
  }
}
