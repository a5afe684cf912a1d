/** Runs the actions of `postgresql.sh` in a container with a PostgreSQL server. */
import { readinessCommand, type StandIn } from '../../agent/index.ts';
import { type Clock, formatMs, type Log, maskPasswords, sleep } from '../../base/index.ts';
import type { Engine } from '../../engine/index.ts';
import { type ContainerId, databaseCommand, type VolumeReference } from '../../model/index.ts';
import { failed } from '../errors.ts';
import type { HostEngines } from '../host/directories.ts';
import { dump, loadUnflushed } from '../host/dump.ts';
import type { SpaceLimits } from '../host/space.ts';
import { resultOf } from '../streams.ts';

/** A server may have to recover from a crash first. */
export const START_TIMEOUT_MS = 15 * 60_000;
const START_POLL_MS = 50;
const MAX_START_POLL_MS = 1_000;
/** This is enough for the row counts of about 400,000 tables. */
const MAX_TEXT_BYTES = 32 * 1_024 * 1_024;
const LOG_LINES = 5;
const MAX_LOG_CHARACTERS = 600;

export interface ServerOptions {
  readonly engines: HostEngines;
  readonly logs: Engine['logs'];
  readonly limits: SpaceLimits;
  readonly clock: Clock;
  readonly log: Log;
}

export class Server {
  readonly #options: ServerOptions;
  readonly #containerId: ContainerId;
  readonly #database: { readonly name: 'PostgreSQL'; readonly directory: string };
  readonly #signal: AbortSignal;

  constructor(options: ServerOptions, containerId: ContainerId, directory: string, signal: AbortSignal) {
    this.#options = options;
    this.#containerId = containerId;
    this.#database = { name: 'PostgreSQL', directory };
    this.#signal = signal;
  }

  /** Streams the output of an action. It throws at the end if the action has failed. */
  read(action: string, ...args: string[]): AsyncGenerator<Uint8Array, undefined> {
    return this.#run(databaseCommand(this.#database, action, ...args));
  }

  async text(action: string): Promise<string> {
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    // An action counts as failed without any output.
    for await (const chunk of this.#run(`${databaseCommand(this.#database, action)}; echo`)) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > MAX_TEXT_BYTES) throw failed('the database has too many tables to compare them');
    }
    return Buffer.concat(chunks).toString().trim();
  }

  #run(command: string): AsyncGenerator<Uint8Array, undefined> {
    const { engines, log } = this.#options;
    return dump(engines, { containerId: this.#containerId, command }, log, this.#signal);
  }

  /** Passes a stream to an action, which fails if the disk of `volume` runs out of space. It does not sync that disk. */
  async write(
    volume: VolumeReference,
    input: AsyncIterable<Uint8Array>,
    action: string,
    ...args: string[]
  ): Promise<void> {
    const { engines, limits } = this.#options;
    const command = databaseCommand(this.#database, action, ...args);
    const request = { containerId: this.#containerId, command, volumes: [volume] };
    await loadUnflushed(engines, limits, request, input, this.#signal);
  }

  /** @param name Starts the error message, such as `the new version`. */
  awaitReadiness(name: string): Promise<void> {
    return awaitReadiness(this.#options, this.#containerId, this.#database, name, this.#signal);
  }

  /** Shuts the server down. Unlogged tables survive only if that is clean. */
  async stop(standIn: StandIn, name: string): Promise<void> {
    // The container may not pass its signal on. It can also exit before this action has, so only its exit code counts.
    await Promise.allSettled([this.text('stop')]);
    const code = await standIn.stop();
    if (code !== 0) throw failed(`${name} did not shut down cleanly: ${await this.#lastLogLines()}`);
  }

  #lastLogLines(): Promise<string> {
    return lastLogLines(this.#options, this.#containerId, this.#signal);
  }
}

/** Waits until the server of any recognized database accepts connections. */
export async function awaitReadiness(
  options: ServerOptions,
  containerId: ContainerId,
  database: Parameters<typeof readinessCommand>[0],
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const logLines = () => lastLogLines(options, containerId, signal);
  const { engines, clock } = options;
  const startedAt = clock.now();
  for (;;) {
    const check = engines.volumes.exec(containerId, { Cmd: readinessCommand(database) }, signal);
    const [result] = await Promise.allSettled([resultOf(check)]);
    if (result.status === 'fulfilled' && result.value === 0) return;
    signal.throwIfAborted();
    const container = await engines.engine.inspectContainer(containerId, signal);
    if (!container?.State.Running) throw failed(`${name} does not start: ${await logLines()}`);
    // The exec has failed for another reason than the exit of the container.
    if (result.status === 'rejected' && clock.now() - startedAt > MAX_START_POLL_MS * 10) throw result.reason;
    const ageMs = clock.now() - startedAt;
    if (ageMs > START_TIMEOUT_MS) throw failed(`${name} is not ready after ${formatMs(ageMs)}: ${await logLines()}`);
    await sleep(clock, Math.min(MAX_START_POLL_MS, Math.max(START_POLL_MS, ageMs / 10)), signal);
  }
}

/** Returns the end of a container's log as one line, for an error message. */
export async function lastLogLines({ logs }: ServerOptions, id: ContainerId, signal: AbortSignal): Promise<string> {
  const options = { stdout: true, stderr: true, follow: false, tail: LOG_LINES };
  const records = (await Array.fromAsync(logs(id, options, signal))).flat();
  const lines = records.map(({ bytes }) => Buffer.from(bytes).toString().trim());
  return maskPasswords(lines.filter((line) => line !== '').join(' / ')).slice(-MAX_LOG_CHARACTERS);
}
