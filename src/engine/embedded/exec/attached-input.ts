import type { NativeSocket } from '../../../os/index.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import type { AttachedRun } from './attached-run.ts';
import { connectToMonitor, refuseOutput, writeInput } from './monitor-socket.ts';

/**
 * Forwards a client's input to a container's init process. Data and EOF that arrive before the container runs wait for
 * the start.
 */
export class AttachedInput {
  readonly #container: Container;
  readonly #run: AttachedRun;
  readonly #signal: AbortSignal;
  #socket: Promise<NativeSocket> | undefined;

  constructor(container: Container, run: AttachedRun, signal: AbortSignal) {
    this.#container = container;
    this.#run = run;
    this.#signal = signal;
  }

  /** Resolves when the monitor's socket has accepted the bytes. Rejects with `exec-input-closed` if the input is closed. */
  async write(bytes: Uint8Array): Promise<void> {
    await writeInput(await this.#ready(), bytes).catch(throwInputClosed);
  }

  /** Sends EOF to the process, unless the container keeps stdin open for the next client. */
  end(): void {
    void this.#ready().then(
      (socket) => socket.end(),
      // Without a connection, there is no input to end.
      () => undefined,
    );
  }

  #ready(): Promise<NativeSocket> {
    this.#socket ??= this.#connect();
    return this.#socket;
  }

  async #connect(): Promise<NativeSocket> {
    const container = this.#container;
    await container.waitUntil(() => container.isRunning || this.#run.hasEnded, this.#signal);
    if (!container.isRunning) throw embeddedError('exec-input-closed');
    const socket = await connectToMonitor(container.bundle).catch(throwInputClosed);
    try {
      refuseOutput(socket);
    } catch (cause) {
      socket.close();
      throwInputClosed(cause);
    }
    return socket;
  }
}

function throwInputClosed(cause: unknown): never {
  throw embeddedError('exec-input-closed', { cause });
}
