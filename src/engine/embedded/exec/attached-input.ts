import type { Writable } from 'node:stream';
import { type ChildProcess, spawn } from '../../../os/index.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import { TOOL_ENVIRONMENT } from '../host/command.ts';
import type { AttachedRun } from './attached-run.ts';

/** Blocks that monitors read whole. */
const BLOCK_BYTES = 8192;
/**
 * With the monitor's socket as standard input and output, and the client's bytes on descriptor 3. A monitor sends the container's
 * output to each of its clients and waits for one that does not read, and with it the container and its end: so all of it is read
 * and dropped, by a process of its own, since the monitor may take no input meanwhile. The last one to close is the end of input.
 */
const RELAY = `exec 4<&0; cat <&4 >/dev/null 3<&- 4<&- & exec 4<&-; dd bs=${BLOCK_BYTES} <&3; kill $!`;

interface Relay {
  readonly process: ChildProcess;
  readonly stdin: Writable;
}

/**
 * What a client sends to a container's first process. It may send before the container runs: its bytes, and the end of its input, then
 * wait for the start. Monitors take input on a socket of a kind that Node does not speak; socat does.
 */
export class AttachedInput {
  readonly #container: Container;
  readonly #run: AttachedRun;
  readonly #signal: AbortSignal;
  #relay: Promise<Relay> | undefined;
  #failure: Error | undefined;

  constructor(container: Container, run: AttachedRun, signal: AbortSignal) {
    this.#container = container;
    this.#run = run;
    this.#signal = signal;
  }

  /** Resolves when the monitor's side has taken it; rejects with `exec-input-closed` when nobody reads it any more. */
  async write(bytes: Uint8Array): Promise<void> {
    const relay = await this.#ready();
    if (this.#failure !== undefined || relay.process.exitCode !== null)
      throw embeddedError('exec-input-closed', { cause: this.#failure });
    await new Promise<void>((resolve, reject) => {
      relay.stdin.write(bytes, (cause) => (cause ? reject(embeddedError('exec-input-closed', { cause })) : resolve()));
    });
  }

  /** The process reads the end of its input, unless the container keeps it open for the next client. */
  end(): void {
    this.#ready().then(
      ({ stdin }) => stdin.end(),
      (cause: Error) => this.#onError(cause),
    );
  }

  #ready(): Promise<Relay> {
    this.#relay ??= this.#connect();
    return this.#relay;
  }

  async #connect(): Promise<Relay> {
    const container = this.#container;
    await container.until(() => container.isRunning || this.#run.hasEnded, this.#signal);
    if (!container.isRunning) throw embeddedError('exec-input-closed');
    // In the bundle, since its path may be too long for the address of a socket.
    const relay = spawn('socat', ['UNIX-CONNECT:attach,type=5', `SYSTEM:"${RELAY}",nofork`], {
      cwd: container.bundle,
      stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
      env: TOOL_ENVIRONMENT,
    });
    const stdin = relay.stdio[3] as Writable; // As `stdio` above says.
    relay.on('error', this.#onError);
    stdin.on('error', this.#onError);
    return { process: relay, stdin };
  }

  readonly #onError = (cause: Error): void => {
    this.#failure ??= cause;
  };
}
