import type { Readable } from 'node:stream';
import { type ChildProcessByStdio, spawn } from '../../../os/index.ts';
import type { OutputFrame } from '../../port/exec.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import { TOOL_ENVIRONMENT } from '../host/command.ts';
import type { AttachedRun } from './attached-run.ts';

/** Above the monitor's packets, which are 8 KiB and the byte that names the stream. */
const PACKET_BYTES = 65_536;
const STDOUT = 2;
const CONNECTED = 'starting data transfer loop';

/**
 * The output of a container that keeps no log, from its monitor's socket, which is of a kind that Node does not speak; socat does.
 * Pulled: what the client does not take holds the container up, as a pipe would.
 *
 * An attachment before the start is there once the monitor is, before the first process is let go.
 */
export class AttachedOutput {
  readonly #container: Container;
  readonly #run: AttachedRun;
  readonly #packets: Buffer[] = [];
  readonly #dump = new PacketDump((line) => {
    this.#isConnected ||= line.includes(CONNECTED);
  });
  readonly #release: () => void;
  #relay: ChildProcessByStdio<null, null, Readable> | undefined;
  #text: AsyncIterator<string> | undefined;
  #isConnected = false;

  constructor(container: Container, run: AttachedRun) {
    this.#container = container;
    this.#run = run;
    this.#release = container.whenMade(() => this.connect());
  }

  /** Resolves when nothing that is written from now on is missed; rejects when the monitor takes no client. */
  async connect(): Promise<void> {
    if (this.#relay !== undefined) return;
    const args = [
      '-eL',
      'socat',
      '-d',
      '-d',
      '-u',
      '-x',
      '-b',
      String(PACKET_BYTES),
      'UNIX-CONNECT:attach,type=5',
      '/dev/null',
    ];
    // By lines, since it would write byte by byte: 5 MB in 0.4 s instead of 6. In the bundle, since its path may be too long for the
    // address of a socket.
    const relay = spawn('stdbuf', args, {
      cwd: this.#container.bundle,
      stdio: ['ignore', 'ignore', 'pipe'],
      env: TOOL_ENVIRONMENT,
    });
    this.#relay = relay;
    let failure: Error | undefined;
    relay.on('error', (cause) => {
      failure = cause;
    });
    relay.stderr.setEncoding('utf8');
    this.#text = relay.stderr[Symbol.asyncIterator]() as AsyncIterator<string>; // Text, by its encoding.
    while (!this.#isConnected) {
      if (await this.#read()) continue;
      throw embeddedError('engine-tool-failed', { tool: 'socat', why: 'the monitor took no client', cause: failure });
    }
  }

  /** Ends with the run. */
  async *frames(signal: AbortSignal): AsyncGenerator<OutputFrame> {
    await this.#container.until(() => this.#relay !== undefined || this.#run.hasEnded, signal);
    if (this.#relay === undefined) return;
    do {
      for (let packet = this.#packets.shift(); packet !== undefined; packet = this.#packets.shift())
        yield { stream: packet[0] === STDOUT ? 'stdout' : 'stderr', bytes: packet.subarray(1) };
    } while (await this.#read());
  }

  close(): void {
    this.#release();
    this.#relay?.kill();
    this.#relay?.stderr.destroy();
  }

  /** Takes the next piece of text; false at its end. */
  async #read(): Promise<boolean> {
    const next = await this.#text?.next();
    if (next === undefined || next.done) return false;
    this.#packets.push(...this.#dump.push(next.value));
    return true;
  }
}

const HEADER = /^[<>] \S+ \S+ +length=(\d+) /;

/**
 * Reads the packets out of what `socat -x` says that it passes on: the only way in which the limits between packets are told.
 *
 *     > DATE TIME  length=N from=A to=B
 *      02 68 69 0a
 *
 * Its notices, which begin with a date, are told by `onNotice`.
 */
export class PacketDump {
  readonly #onNotice: (line: string) => void;
  #rest = '';
  #missing = 0;
  #pieces: Buffer[] = [];

  constructor(onNotice: (line: string) => void = () => undefined) {
    this.#onNotice = onNotice;
  }

  /** Takes the next piece of the text; gives the packets that are whole with it. */
  push(text: string): Buffer[] {
    const lines = (this.#rest + text).split('\n');
    this.#rest = lines.pop() ?? '';
    return lines.flatMap((line) => this.#line(line) ?? []);
  }

  #line(line: string): Buffer | undefined {
    const length = HEADER.exec(line)?.[1];
    if (length !== undefined) {
      this.#missing = Number(length);
      this.#pieces = [];
      return undefined;
    }
    if (!line.startsWith(' ')) {
      if (line !== '') this.#onNotice(line);
      return undefined;
    }
    const bytes = Buffer.from(line.replaceAll(' ', ''), 'hex');
    this.#pieces.push(bytes);
    this.#missing -= bytes.length;
    return this.#missing === 0 ? Buffer.concat(this.#pieces) : undefined;
  }
}
