import type { Writable } from 'node:stream';
import { type ChildProcess, spawn, TOOL_ENVIRONMENT } from '../../../os/index.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import type { AttachedRun } from './attached-run.ts';

/** The largest block that a monitor reads in one call. */
const BLOCK_BYTES = 8192;
/**
 * A script that runs with the monitor's socket as stdin and stdout, and the client's input on descriptor 3.
 *
 * A monitor sends the container's output to every client. A client that does not read blocks the monitor, and with it
 * the container and its exit. The script therefore discards all output. It uses a separate process for that, because
 * the monitor may not be accepting input at the time. Input ends when the last descriptor for the socket is closed.
 */
const RELAY_SCRIPT = `exec 4<&0; cat <&4 >/dev/null 3<&- 4<&- & exec 4<&-; dd bs=${BLOCK_BYTES} <&3; kill $!`;

interface Relay {
  readonly process: ChildProcess;
  readonly stdin: Writable;
}

/**
 * Forwards a client's input to a container's init process. Data and EOF that arrive before the container runs wait for
 * the start.
 *
 * Monitors use a SOCK_SEQPACKET socket, which Node.js does not support, so socat relays the data.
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

  /** Resolves when the relay has accepted the bytes. Rejects with `exec-input-closed` if the input is closed. */
  async write(bytes: Uint8Array): Promise<void> {
    const relay = await this.#ready();
    if (this.#failure !== undefined || relay.process.exitCode !== null)
      throw embeddedError('exec-input-closed', { cause: this.#failure });
    await new Promise<void>((resolve, reject) => {
      relay.stdin.write(bytes, (cause) => (cause ? reject(embeddedError('exec-input-closed', { cause })) : resolve()));
    });
  }

  /** Sends EOF to the process, unless the container keeps stdin open for the next client. */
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
    await container.waitUntil(() => container.isRunning || this.#run.hasEnded, this.#signal);
    if (!container.isRunning) throw embeddedError('exec-input-closed');
    // Run in the bundle directory, because the absolute path may be too long for a socket address.
    const relay = spawn('socat', ['UNIX-CONNECT:attach,type=5', `SYSTEM:"${RELAY_SCRIPT}",nofork`], {
      cwd: container.bundle,
      stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
      env: TOOL_ENVIRONMENT,
    });
    const stdin = relay.stdio[3] as Writable; // The `stdio` option above makes this a pipe.
    relay.on('error', this.#onError);
    stdin.on('error', this.#onError);
    return { process: relay, stdin };
  }

  readonly #onError = (cause: Error): void => {
    this.#failure ??= cause;
  };
}
