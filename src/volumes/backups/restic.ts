/** Runs restic on a manager. It works with version 0.14 and later. See docs/decisions/66-volume-backups.md. */
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { assert, type Clock, RucheError, sanitizeLine, withTimeoutSignal } from '../../base/index.ts';
import type { RepositoryAccess } from '../../control/index.ts';
import {
  type BackupSnapshot,
  parseBackupLocation,
  type RepositoryDamage,
  type Retention,
  shortImageId,
} from '../../model/index.ts';
import {
  describeExit,
  missingProgramError,
  requireProgram,
  spawn,
  streamProgram,
  TOOL_ENVIRONMENT,
  waitForExit,
  withoutOomProtection,
} from '../../os/index.ts';
import { volumeDataError } from '../errors.ts';
import { resultOf } from '../streams.ts';
import {
  backupOptions,
  filtersOfSplitSeries,
  parseSnapshot,
  type ResticSnapshot,
  RUCHE_TAG,
  type SnapshotOrigin,
  tagOf,
} from './snapshot-tags.ts';

/** restic retries a server that is down for many minutes. */
const OPEN_TIMEOUT_MS = 60_000;
const LIST_TIMEOUT_MS = 5 * 60_000;
/** After SIGINT, restic gets this long to remove its lock. */
const INTERRUPT_GRACE_MS = 5_000;
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;
const MAX_REASON_CHARACTERS = 500;
const COMMAND_NOT_FOUND = 127;
/** A pack has up to about 16 MiB, so a daily check reads at most 4 GiB, or what it takes to read everything in a month. */
const PACKS_PER_CHECK = 256;
const MAX_SHARES = 30;
const FAILED_CHECK = /repository contains errors|LoadIndex returned errors|repository is damaged/;
/** These errors are about the data itself. A network error must never match, because a repair deletes such snapshots. */
const UNREADABLE_DATA =
  /(?:cannot dump file|loading tree).*?(ciphertext verification failed|nonce is invalid|invalid hash|wrong data returned|not found in repository|no such file|does not exist)/;
const PROXY_VARIABLES = ['HTTPS_PROXY', 'HTTP_PROXY', 'NO_PROXY', 'https_proxy', 'http_proxy', 'no_proxy'];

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

/** Set once restic has met its requirement, so that each command needs only one process. */
let _checkedProgram: string | undefined;

/** All methods throw `program-unusable`, `restic-wrong-password` or `restic-failed`. */
export class Restic {
  readonly #options: ResticOptions;

  constructor(options: ResticOptions) {
    this.#options = options;
  }

  /** Deletes what a killed daemon has left. Call it before any other method. */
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

  /** Removes the locks of processes that have died. It also proves that the repository can be opened. */
  async unlock(access: RepositoryAccess, signal: AbortSignal): Promise<void> {
    await this.#run(access, ['unlock'], signal, OPEN_TIMEOUT_MS);
  }

  /**
   * Returns Ruche's snapshots of all clusters, oldest first.
   *
   * @param onUnreadable Receives those that are left out, because their size cannot be read.
   */
  async list(
    access: RepositoryAccess,
    signal: AbortSignal,
    onUnreadable?: (snapshot: BackupSnapshot) => void,
  ): Promise<BackupSnapshot[]> {
    const query = <T>(...args: string[]) => this.#query<T>(access, args, signal);
    // Only `find` reports the sizes in all versions. A snapshot that only one of the commands sees is being added or removed.
    const [snapshots, found] = await Promise.all([
      query<ResticSnapshot>('snapshots'),
      query<{ readonly snapshot: string; readonly matches: ReadonlyArray<{ readonly size?: number }> }>('find', '*'),
    ]);
    const sizes = new Map(found.map(({ snapshot, matches }) => [snapshot, matches[0]?.size]));
    return snapshots
      .flatMap((snapshot) => {
        const size = sizes.get(snapshot.id);
        const parsed = parseSnapshot(snapshot, size ?? 0);
        if (parsed !== undefined && size === undefined) onUnreadable?.(parsed);
        return (size !== undefined && parsed) || [];
      })
      .sort((a, b) => a.Time.localeCompare(b.Time));
  }

  /** Stores a stream as a snapshot, and returns its ID. If the stream throws, there is no snapshot, and the error is rethrown. */
  async store(
    access: RepositoryAccess,
    origin: SnapshotOrigin,
    content: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string> {
    const output = await this.#run(
      access,
      ['backup', '--stdin', '--json', '--quiet', ...backupOptions(origin)],
      signal,
      0,
      content,
    );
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
    const [, reason] = UNREADABLE_DATA.exec(status.stderr) ?? [];
    if (status.code !== 0 && reason !== undefined) throw volumeDataError('restic-damaged', { id: ID, reason });
    this.#checkExit('dump', status);
  }

  /**
   * Checks the repository's structure and reads its data. No backup may be running.
   *
   * @param round Selects a share of a large repository. Consecutive rounds cover all of it.
   * @returns restic's description of the damage, or `undefined` if there is none.
   */
  async check(access: RepositoryAccess, round: number | 'all', signal: AbortSignal): Promise<string | undefined> {
    await this.unlock(access, signal);
    let selection = '--read-data';
    if (round !== 'all') {
      const packs = await this.#run(access, ['list', 'packs', '--no-lock', '--quiet'], signal, LIST_TIMEOUT_MS);
      selection = `--read-data-subset=${shareOf(round, packs.trim().split('\n').length)}`;
    }
    try {
      await this.#run(access, ['check', '--quiet', selection], signal, 0);
      return undefined;
    } catch (error) {
      if (error instanceof RucheError && FAILED_CHECK.test(error.message)) return sanitizeLine(error.message);
      throw error;
    }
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
   * Deletes those of some snapshots that cannot be read, and then all unused data. Until the damaged data is gone, deduplication makes new
   * snapshots refer to it. No backup may be running.
   */
  async repair(access: RepositoryAccess, ids: readonly string[], signal: AbortSignal): Promise<void> {
    await this.unlock(access, signal);
    await this.#run(access, ['rebuild-index', '--quiet', '--no-cache', '--read-all-packs'], signal, 0);
    const damaged = await Array.fromAsync(this.findDamaged(access, ids, signal), ({ ID }) => ID);
    if (damaged.length > 0) await this.#run(access, ['forget', '--quiet', '--', ...damaged], signal, 0);
    await this.#run(access, ['prune', '--quiet', '--max-unused=0'], signal, 0);
  }

  /**
   * Expires the snapshots of one cluster, and deletes unused data. No backup may be running.
   *
   * @param images The IDs of the images to keep, besides those that the remaining snapshots of the state need.
   */
  async expire(
    access: RepositoryAccess,
    clusterId: string,
    retention: Retention,
    images: ReadonlySet<string>,
    signal: AbortSignal,
  ): Promise<void> {
    const forget = (...args: string[]) => this.#run(access, ['forget', '--quiet', '--prune', ...args], signal, 0);
    const policy = Object.entries(retention).map(([period, count]) => `--keep-${period.toLowerCase()}=${count}`);
    const ofCluster = `--tag=${RUCHE_TAG},${tagOf('cluster', clusterId)}`;
    await forget(ofCluster, '--group-by=host,paths,tags', ...policy);
    // The snapshots of the state form one series, although their tags name different images.
    await forget(`${ofCluster},${tagOf('kind', 'cluster')}`, '--group-by=host', ...policy);
    const snapshots = await this.#query<ResticSnapshot>(access, ['snapshots'], signal);
    const own = snapshots.filter(({ tags }) => tags?.includes(tagOf('cluster', clusterId)));
    for (const filter of filtersOfSplitSeries(own)) await forget(...filter, '--group-by=host,paths', ...policy);
    // Only backups of volumes have expired since the query, and no image depends on those.
    const remaining = own.flatMap((snapshot) => parseSnapshot(snapshot, 0) ?? []);
    const needed = new Set(remaining.flatMap(({ NeededImages = [] }) => NeededImages));
    const unused = remaining.filter(({ Image }) => Image && !images.has(Image) && !needed.has(shortImageId(Image)));
    if (unused.length > 0) await forget('--', ...unused.map(({ ID }) => ID));
  }

  /** Returns the snapshots of one cluster without their sizes, which is faster than `list` and includes damaged ones. */
  async listOrigins(
    access: RepositoryAccess,
    clusterId: string,
    signal: AbortSignal,
  ): Promise<Array<Omit<BackupSnapshot, 'SizeBytes'>>> {
    const snapshots = await this.#query<ResticSnapshot>(access, ['snapshots'], signal);
    return snapshots
      .flatMap((snapshot) => parseSnapshot(snapshot, 0) ?? [])
      .filter(({ ClusterID }) => ClusterID === clusterId);
  }

  async #query<T>(access: RepositoryAccess, args: readonly string[], signal: AbortSignal): Promise<T[]> {
    const options = ['--json', '--no-lock', `--tag=${RUCHE_TAG}`];
    const output = await this.#run(access, [...args, ...options], signal, LIST_TIMEOUT_MS);
    return (JSON.parse(output.trim() || '[]') ?? []) as T[]; // restic documents these formats.
  }

  /** @param timeoutMs 0 leaves the deadline to the caller. */
  #run(
    access: RepositoryAccess,
    args: readonly string[],
    signal: AbortSignal,
    timeoutMs: number,
    content?: AsyncIterable<Uint8Array>,
  ): Promise<string> {
    if (timeoutMs === 0) return this.#runUntilAborted(access, args, signal, content);
    const what = () => this.#error(args[0] ?? '', `${access.Location} has not responded in time`);
    return withTimeoutSignal(this.#options.clock, { timeoutMs, what, signal }, (inner) =>
      this.#runUntilAborted(access, args, inner, content),
    );
  }

  async #runUntilAborted(
    access: RepositoryAccess,
    args: readonly string[],
    signal: AbortSignal,
    content: AsyncIterable<Uint8Array> | undefined,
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

    const contentFailed = new AbortController();
    const ended = AbortSignal.any([signal, contentFailed.signal]);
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
        contentFailed.abort(error);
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

  /** Secrets go into the environment and into files, because every user of the host can read the arguments of a process. */
  async #prepare({ Location, Credentials }: RepositoryAccess, args: readonly string[]): Promise<Invocation> {
    const { cacheDirectory, runDirectory } = this.#options;
    const location = parseBackupLocation(Location);
    assert(location !== undefined, 'the location of a repository was validated');
    _checkedProgram ??= await requireProgram('restic');
    const { Password, S3, Sftp } = Credentials;
    const temporary = join(cacheDirectory, 'tmp');
    for (const path of [runDirectory, temporary]) await mkdir(path, { recursive: true, mode: 0o700 });
    const cwd = await mkdtemp(`${runDirectory}/`);
    const dispose = () => rm(cwd, { recursive: true, force: true });
    const options = [`--repo=${location.text}`, `--cache-dir=${cacheDirectory}`];
    const files: Record<string, string> = {};
    if (S3?.CACert !== undefined) {
      files['ca.pem'] = S3.CACert;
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
      ...Object.fromEntries(PROXY_VARIABLES.map((name) => [name, process.env[name]])),
      ...TOOL_ENVIRONMENT,
      TMPDIR: temporary,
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
    const reason = describeExit(status).replaceAll(/\s+/g, ' ').slice(-MAX_REASON_CHARACTERS);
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

/** Returns the value of `--read-data-subset` for a repository with this number of packs. */
export function shareOf(round: number, packs: number): string {
  const shares = Math.min(MAX_SHARES, Math.max(1, Math.ceil(packs / PACKS_PER_CHECK)));
  return `${(round % shares) + 1}/${shares}`;
}

function hintFor(reason: string): string {
  // restic often exits before it has passed on the message of ssh.
  if (reason.includes('sftp session')) return "; check the address, the SSH key and the server's host key";
  if (reason.includes('is already locked')) return '; Ruche removes the lock of a dead process after 30 minutes';
  return '';
}

/** restic splits this text at spaces, without a shell. The parts of the location contain none. */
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
